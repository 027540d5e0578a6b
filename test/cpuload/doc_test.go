// Package cpuload tests real processes whose jobs use all of their CPU, and measures failover and idle cost.
// The tests take every core of the machine, so they run only with the flag -cpuload.for (.ci/run cpuload).
package cpuload
