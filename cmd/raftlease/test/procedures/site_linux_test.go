package procedures

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/manual"
)

// hostNames lists the hosts that a site can have. The first has the address 10.9.0.1, and so on.
var hostNames = []string{"host-1", "host-2", "host-3", "host-4", "staging", "db"}

const hostPath = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// bootScript hides the machine's files from a host. It runs in the host's own mount namespace.
const bootScript = `mount -t proc proc /proc &&
mount -t tmpfs -o mode=755 none /etc && mount -t tmpfs -o mode=755 none /var && mount -t tmpfs -o mode=755 none /run &&
mount -t tmpfs -o mode=755 none /usr/local && mount -t tmpfs -o mode=700 none /root && mount -t tmpfs none /tmp &&
umask 022 && cd /root && mkdir -p /etc/systemd/system /var/lib /var/log /usr/local/bin &&
echo root:x:0:0::/root:/bin/bash >/etc/passwd && echo root:x:0: >/etc/group && echo 127.0.0.1 localhost >/etc/hosts`

// site is the network of hosts on which one page is followed.
type site struct {
	t       *testing.T
	program string        // the built command
	bridge  *manual.Shell // in the network namespace that joins the hosts
}

// host is a machine with a root shell.
type host struct {
	*manual.Shell
	t    *testing.T
	name string
	root string // where the test finds the host's files
}

func newSite(t *testing.T, program string) *site {
	bash := exec.Command("bash")
	bash.Env = []string{"PATH=" + hostPath}
	bash.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	s := &site{t: t, program: program, bridge: manual.StartShell(t, "bridge", bash)}
	s.bridge.Do("ip link add lan type bridge && ip link set lan up")
	return s
}

// boot starts a host that has only its network and the stand-ins for systemd. Its shell is process 1, so the kernel
// ends all of the host's processes with it.
func (s *site) boot(name string) *host {
	s.t.Helper()
	bash := exec.Command("bash")
	bash.Env = []string{"PATH=" + hostPath, "HOME=/root", "RAFTLEASE_TIMEOUT=1m"} // the timeout is for a busy machine
	bash.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWNET | syscall.CLONE_NEWPID | syscall.CLONE_NEWIPC | syscall.CLONE_NEWUTS,
		Unshareflags: syscall.CLONE_NEWNS, // unlike Cloneflags, this also makes all mounts private
		Pdeathsig:    syscall.SIGKILL,
	}
	h := &host{Shell: manual.StartShell(s.t, name, bash), t: s.t, name: name}
	h.root = fmt.Sprintf("/proc/%d/root", bash.Process.Pid)
	h.Values = []string{"LONGEST_TTL", cursorTTL}
	h.Do(bootScript)
	s.bridge.Do("ip link add %[1]s type veth peer name eth0 netns %[2]d && ip link set %[1]s master lan up", name, bash.Process.Pid)
	var names strings.Builder
	for i, other := range hostNames {
		fmt.Fprintf(&names, "10.9.0.%d %s\n", i+1, other)
		if other == name {
			h.Do("hostname %s && ip link set lo up && ip addr add 10.9.0.%d/24 dev eth0 && ip link set eth0 up", name, i+1)
		}
	}
	h.Do("printf %%s '%s' >>/etc/hosts", names.String())
	h.receive("testdata/systemctl", "/usr/local/bin/systemctl")
	h.receive("testdata/journalctl", "/usr/local/bin/journalctl")
	s.t.Cleanup(func() {
		if log, err := os.ReadFile(h.root + "/var/log/raftlease.log"); s.t.Failed() && err == nil {
			s.t.Logf("the log of %s:\n%s", name, log)
		}
	})
	return h
}

// receive copies a file of the test's machine to the host, with its mode.
func (h *host) receive(from, to string) {
	h.t.Helper()
	if out, err := exec.Command("cp", "--preserve=mode", from, h.root+to).CombinedOutput(); err != nil {
		h.t.Fatalf("copy %s to %s: %v: %s", from, h.name, err, out)
	}
}

// copyTo copies the files in root's directory that match a pattern to that directory on other hosts, as scp does.
func (h *host) copyTo(pattern string, others ...*host) {
	h.t.Helper()
	paths, err := filepath.Glob(h.root + "/root/" + pattern)
	if err != nil || len(paths) == 0 {
		h.t.Fatalf("%s has no file %s: %v", h.name, pattern, err)
	}
	for _, other := range others {
		for _, path := range paths {
			other.receive(path, "/root/")
		}
	}
}

// startDatabase starts PostgreSQL at postgres://app@db/app. Its host runs a block of SQL in the format psql.
func (s *site) startDatabase() *host {
	s.t.Helper()
	db := s.boot("db")
	db.Do(`PATH=$(echo /usr/lib/postgresql/*/bin | tr ' ' :):$PATH
useradd --system --user-group app && install -d -o app /var/lib/db
as_app() { env -C / setpriv --reuid app --regid app --clear-groups "$@"; }
as_app initdb -D /var/lib/db -A trust -E UTF8 --locale=C --no-sync >/dev/null
echo 'host all all 10.9.0.0/24 trust' >>/var/lib/db/pg_hba.conf
as_app pg_ctl start -D /var/lib/db -l /var/lib/db/log -t 180 -o '-h db -k /tmp -c dynamic_shared_memory_type=mmap'
createdb -h db -U app app`)
	return db
}

const psql = "psql postgres://app@db/app -v ON_ERROR_STOP=1 <<'END'\n%s\nEND"
