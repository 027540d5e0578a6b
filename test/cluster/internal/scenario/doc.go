// Package scenario runs seeded network scenarios on a cluster in virtual time, and reports which leases were lost and
// how long no lease was granted.
//
// tools/regressions copies this package into the released commits and compares the results. The package therefore
// uses only what all those commits have: the public API, and the interfaces that replace a node's network, disk and
// clock.
package scenario
