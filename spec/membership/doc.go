// Package membership holds a model of how a cluster is founded and who votes in it, and
// tests that search every order of events in it.
//
// It promises that in these small worlds no order of events gives a service two clusters
// that can have leaders, or none where one is possible, and that leaving out any of the
// rules is noticed. It says nothing about the Go code: README.md says what is modelled.
package membership
