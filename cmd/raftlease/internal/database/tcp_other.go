//go:build !linux

package database

import "net"

// setUserTimeout does nothing, as in libpq, because only Linux has TCP_USER_TIMEOUT.
func setUserTimeout(*net.Dialer, int) {}
