// Package membership holds a model of how a cluster forms and chooses its voters, and tests that search every order of
// events in it.
//
// The tests show that, within small bounds, no order of events gives a service two clusters that can have leaders, or
// no leader where one should be possible. They also show that leaving out any rule causes a violation. They prove
// nothing about the Go code: README.md describes what is modelled.
package membership
