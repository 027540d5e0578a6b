//go:build unix

package cluster

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/netns"
	"github.com/raftlease/raftlease/internal/testkit/process"
)

// nameServerHost is the host that runs dnsmasq.
const nameServerHost = "dns"

func hostNameOf(id string) string { return id + ".cluster.test" }

// newLinksWithNames returns a network on which the nodes know each other by name, and its name server. Nothing passes
// through a relay, so the nodes dial as in production.
func newLinksWithNames(t *testing.T, ids ...string) (*links, *process.Process) {
	t.Helper()
	_, err := exec.LookPath("dnsmasq")
	var hosts *netns.Net
	if err == nil {
		hosts, err = netns.New(append([]string{nameServerHost}, ids...)...)
	}
	if err != nil && os.Getenv("CI") == "" {
		t.Skipf("needs dnsmasq and network namespaces: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(hosts.Close)
	l := &links{t: t, ids: ids, hosts: hosts, addrs: map[string]string{}, resolvConf: filepath.Join(t.TempDir(), "resolv.conf")}
	if err := os.WriteFile(l.resolvConf, []byte("nameserver "+hosts.Addr(nameServerHost)+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	args := []string{"--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/"}
	for _, id := range ids {
		l.addrs[id] = hosts.Addr(id) + ":7400"
		args = append(args, fmt.Sprintf("--host-record=%s,%s", hostNameOf(id), hosts.Addr(id)))
	}
	launch := func(cmd *exec.Cmd) error { return hosts.Start(nameServerHost, cmd) }
	return l, process.Options{Launch: launch}.Start(t, exec.Command("dnsmasq", args...))
}

// listByName makes the node of spec listen on all interfaces, and lists the founders by name.
func listByName(spec *nodeSpec) {
	named := map[string]string{}
	for id := range spec.Peers {
		named[id] = net.JoinHostPort(hostNameOf(id), "7400")
	}
	spec.Listen, spec.Peers = ":7400", named
}

// replaceResolvConf makes cmd run in a mount namespace in which path is /etc/resolv.conf.
func replaceResolvConf(cmd *exec.Cmd, path string) (err error) {
	cmd.Args = append([]string{"unshare", "--mount", "sh", "-c", `mount --bind "$0" /etc/resolv.conf && exec "$@"`, path, cmd.Path}, cmd.Args[1:]...)
	cmd.Path, err = exec.LookPath("unshare")
	return err
}

// G1, G9: while the name server is silent, all connections are reset and the leader is killed. The holders keep their
// leases, and the other nodes keep granting.
func TestProcesses_NameServerFreezes(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	l, nameServer := newLinksWithNames(t, "a", "b", "c")
	c := startClusterOn(t, l, l.addrs, nil)
	all, others := c.client(), c.client("b", "c")
	makeLeader(t, all, "a")
	renewals := startRenewing(t, others, 15*time.Second, "kept 1", "kept 2")
	var lastToken uint64
	requireProgress := func(name string) {
		t.Helper()
		c.eventually("a grant "+name, func() bool {
			g, err := others.Acquire(testContext(t), name, "the test", time.Hour)
			if err == nil && g.Token <= lastToken {
				t.Errorf("token %d follows token %d", g.Token, lastToken)
			}
			lastToken = max(lastToken, g.Token)
			return err == nil
		})
		before := renewals.count()
		c.eventually("renewals "+name, func() bool { return renewals.count() > before+5 })
	}
	requireProgress("with DNS")

	nameServer.Freeze()
	for _, id := range l.ids {
		if err := l.hosts.Reset(id); err != nil {
			t.Fatal(err)
		}
	}
	requireProgress("after the reset")
	c.kill(c.running["a"])
	requireProgress("after the failover")

	nameServer.Thaw()
	c.startAll("a")
	requireProgress("after the restart")
	renewals.stop()
}
