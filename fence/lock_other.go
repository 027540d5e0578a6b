//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd)

package fence

import "context"

// lockFile does nothing: on this system only one File at a time may use a path.
func lockFile(context.Context, string) (unlock func(), err error) { return func() {}, nil }
