//go:build !unix

package process

import "syscall"

// These systems cannot suspend a process with a signal. Sending this invalid one fails the test.
const freezeSignal, thawSignal = syscall.Signal(-1), syscall.Signal(-1)
