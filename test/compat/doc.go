// Package compat tests that programs written against a release keep working, and that data stored
// by a release keeps opening. tools/check-compat adds the comparison of the Go API, and runs the
// tests that need the released binaries.
//
// releases.txt lists the released commits, the oldest first. The tools and the tests that build a release read it.
package compat
