package procedures

import (
	"strconv"
	"strings"

	"github.com/raftlease/raftlease/internal/testkit/manual"
)

const (
	unitPath = "/etc/systemd/system/raftlease.service"
	healthy  = "3 of 3 voters are up"

	cursorTTL = "5s"
)

var (
	health    = manual.Typed("raftlease cluster health")
	startNode = manual.Typed("systemctl start --no-block raftlease")
	stopNode  = manual.Typed("systemctl stop raftlease")
	loseDisk  = manual.Typed("systemctl power-off && rm -r /var/lib/raftlease")
)

// section returns the blocks of a procedure to which the rehearsed page refers. They do not count for their own page.
func (s *site) section(page, heading string, want int) []manual.Block {
	s.t.Helper()
	return manual.Read(s.t, operationsDir+page).Section(s.t, heading, want)
}

// runOn runs a block on one host after another.
func runOn(hosts []*host, b manual.Block) {
	for _, h := range hosts {
		h.t.Helper()
		h.Run(b)
	}
}

// bootWithFiles starts a host that has the command and the unit in root's directory.
func (s *site) bootWithFiles(name string) *host {
	s.t.Helper()
	h := s.boot(name)
	h.receive(s.program, "/root/")
	h.receive(repoRoot+"/deploy/systemd/raftlease.service", "/root/")
	return h
}

// install installs and starts the node of a host that has the three files, and sets up its shell.
func (s *site) install(h *host) {
	s.t.Helper()
	h.Run(s.section("deployment.md", "Starting three hosts", 3)[1])
	h.Run(s.section("deployment.md", "Setting up your shell", 1)[0])
}

// startCluster returns the three hosts that the pages assume, with a healthy cluster. Its nodes get any further flags.
func (s *site) startCluster(flags ...string) []*host {
	s.t.Helper()
	hosts := []*host{s.bootWithFiles("host-1"), s.bootWithFiles("host-2"), s.bootWithFiles("host-3")}
	hosts[0].Do("(umask 077; ./raftlease secret >secret)")
	hosts[0].copyTo("secret", hosts[1:]...)
	for _, h := range hosts {
		h.Do("sed -i 's/ --listen/ %s&/' raftlease.service", strings.Join(flags, " "))
		s.install(h)
	}
	hosts[0].Repeat(health, healthy)
	return hosts
}

// empty follows "Emptying a data directory" on each host.
func (s *site) empty(hosts ...*host) {
	s.t.Helper()
	runOn(hosts, s.section("deployment.md", "Emptying a data directory", 1)[0])
}

func (h *host) awaitLog(text string) {
	h.t.Helper()
	h.Repeat(manual.Typed("grep '%s' /var/log/raftlease.log", text))
}

// storeCursor stores data under the lease "cursor", and returns the token of the write. flags can name another store.
func (h *host) storeCursor(data string, flags ...string) uint64 {
	h.t.Helper()
	h.Repeat(manual.Typed(`raftlease run cursor %[1]s --ttl %[2]s -- \
  sh -c 'raftlease put cursor %[1]s --data %[3]s && echo $RAFTLEASE_TOKEN >/tmp/token'`, strings.Join(flags, " "), cursorTTL, data))
	token, err := strconv.ParseUint(strings.TrimSpace(h.Do("echo $(</tmp/token)")), 10, 64)
	if err != nil {
		h.t.Fatal(err)
	}
	return token
}

// wantCursor checks that the store has the data, and grants with a token above oldToken. It returns that token.
func (h *host) wantCursor(data string, oldToken uint64, flags ...string) uint64 {
	h.t.Helper()
	if out := h.Repeat(manual.Typed("raftlease get cursor %s", strings.Join(flags, " "))); !strings.Contains(out, data) {
		h.t.Fatalf("want the data %q, got:\n%s", data, out)
	}
	token := h.storeCursor(data, flags...)
	if token <= oldToken {
		h.t.Fatalf("got token %d, want one above %d", token, oldToken)
	}
	return token
}

// startHolder starts a program that holds a lease. It returns a function which checks that the
// program has never lost the lease, and stops it.
func (h *host) startHolder(name, flags string) (stop func()) {
	h.t.Helper()
	h.Do(`rm -f /tmp/held
raftlease run %s %s --ttl 30s -- sh -c 'echo held >>/tmp/held; exec sleep 1000' 2>/tmp/holder.log & holder=$!`, name, flags)
	h.Repeat(manual.Typed("cat /tmp/held"))
	return func() {
		h.t.Helper()
		h.Do(`cat /tmp/holder.log; [ "$(</tmp/held)" = held ] && kill $holder && { wait $holder || :; }`)
	}
}
