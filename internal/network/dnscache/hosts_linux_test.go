package dnscache

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

// Probes use net.Dialer, which prefers the IPv6 line of the hosts file. Members that tried an outdated IPv4 line first
// would find each other, but elect no leader. The test runs again in a mount namespace with such a file.
func TestLookup_SortsTheHostsFileLikeTheDialer(t *testing.T) {
	const inNamespace = "DNSCACHE_TEST_HOSTS"
	if os.Getenv(inNamespace) != "" {
		c := New(nil)
		defer c.Close()
		if got, err := c.Lookup(t.Context(), "member.test"); err != nil || !slices.Equal(got, []string{"::1", "127.0.0.9"}) {
			t.Errorf("got %q, %v, want the IPv6 address first", got, err)
		}
		return
	}
	if testing.Short() {
		t.Skip("runs unshare")
	}
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skip("needs IPv6:", err)
	}
	l.Close()
	hosts := filepath.Join(t.TempDir(), "hosts")
	if err := os.WriteFile(hosts, []byte("127.0.0.9 member.test\n::1 member.test\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	withHosts := func(command ...string) ([]byte, error) {
		cmd := exec.Command("unshare", append([]string{"-rm", "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, hosts}, command...)...)
		cmd.Env = append(cmd.Environ(), inNamespace+"=1", "GODEBUG=netdns=go")
		return cmd.CombinedOutput()
	}
	if out, err := withHosts("true"); err != nil {
		t.Skipf("needs unshare and a mount namespace: %v: %s", err, out)
	}
	if out, err := withHosts(os.Args[0], "-test.run=^"+t.Name()+"$"); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
