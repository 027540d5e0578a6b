// Package procedures rehearses the pages of docs/operations that are for hosts. It runs the code blocks of each page as
// they are printed, from the top, in one root shell per host, and it runs a procedure twice if an operator might. It
// fills in only what a page asks for, such as --wait. A page fails if it has a block that its rehearsal neither runs nor
// skips with a reason. The Kubernetes lab, test/kubernetes, does the same for the blocks with kubectl.
//
// A host is a shell with its own network, mount, PID, IPC and UTS namespaces. Its /etc, /var, /run, /tmp, /root and
// /usr/local start empty, so it neither sees nor changes the machine's users, units or data. The hosts of one page share
// a bridge, and reach nothing else.
//
// The command, the units and PostgreSQL are real. Only systemctl and journalctl are stand-ins, in testdata. The first
// starts a unit's command under the unit's user, but has no sandbox and no watchdog.
//
// The rehearsal runs only on request, as root on Linux. It needs ip, setpriv, useradd, curl, openssl and PostgreSQL.
//
//	go test ./cmd/raftlease/test/procedures -timeout 20m -procedures
//	go test ./cmd/raftlease/test/procedures -v -procedures -run /backup.md
package procedures
