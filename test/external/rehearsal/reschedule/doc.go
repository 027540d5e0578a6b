// Package reschedule rehearses deployments of a billing service on three real processes, and checks that the service handles
// every row of its data exactly once.
package reschedule
