package servers

import "syscall"

// childAttributes makes a child process run as the given user, unless uid is negative. The child receives deathSignal
// when this process exits, even if it is killed.
func childAttributes(uid, gid int, deathSignal syscall.Signal) *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{Pdeathsig: deathSignal}
	if uid >= 0 {
		attr.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	}
	return attr
}
