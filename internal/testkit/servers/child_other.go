//go:build !linux

package servers

import "syscall"

// childAttributes has no effect on this system, so PostgreSQL refuses to start if the tests run as root.
func childAttributes(int, int, syscall.Signal) *syscall.SysProcAttr { return nil }
