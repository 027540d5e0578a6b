// Package compat tests that data stored by any release keeps opening, and that a rolling upgrade from the latest release, and a
// rollback to it, work. tools/check-compat runs the tests that need released binaries. The last line of releases.txt names the latest release.
package compat
