// Package supervise runs a program so that nothing of it works on when the process
// that may stop it is gone, and so that it can use the terminal as under env or nice.
//
// On Linux there are two processes. The front is the one that the user started: it
// stays in the process group that the shell gave it, and stops, continues and ends as
// the program does. The keeper is its child in a group of its own, which the
// terminal's signals do not reach; it decides when the program may run, and is the
// parent of the program, which shares the group of the front. So Ctrl-Z stops the
// program and the front, and the keeper goes on.
//
// Where one keeper has several programs, each has a guard, a process between the keeper
// and the program that adopts its orphans, and ends it when the keeper says so or is gone.
//
// What is promised on Linux: when the front is gone, the keeper kills the program and
// everything that it started, also what has left its group or its session. When the
// keeper is gone, the front does. A keeper that is stopped or frozen past the time
// given to Job.KillIn is killed by the kernel.
//
// What is not: when both are killed at the same moment, only the program itself dies.
// A process of another user (sudo) cannot be killed, and one that another service
// starts (systemd-run, docker run) is none of the program's. A signal that reaches the
// program past the keeper, as that of "kill %1" does, may end it before a grace has begun.
//
// Elsewhere there is one process. The program has a group of its own, so it cannot
// read from a terminal; it ends as a group, and outlives a supervisor that is killed.
package supervise

import "os"

// Signals returns the signals that are for the program. It is closed when the front
// is gone: the program has to be killed then.
func (k *Keeper) Signals() <-chan os.Signal { return k.signals }
