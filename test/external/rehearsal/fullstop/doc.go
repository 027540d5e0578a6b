// Package fullstop stops all processes of a service without disks many times, and checks that its data survives.
package fullstop
