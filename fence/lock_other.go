//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd)

package fence

import "context"

// lock does nothing: on this system one process at a time may use a File.
func lock(context.Context, string) (unlock func(), err error) { return func() {}, nil }
