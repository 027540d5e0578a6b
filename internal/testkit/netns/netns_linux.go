package netns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// namespace is a network namespace. It exists only while its file is open or a process runs in it, so a killed test
// leaves nothing behind.
type namespace struct{ file *os.File }

func openThreadNamespace() (*os.File, error) {
	return os.Open(fmt.Sprintf("/proc/self/task/%d/ns/net", unix.Gettid()))
}

// onLockedThread runs f on a dedicated operating system thread, and afterwards restores that thread's namespace.
func onLockedThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		own, err := openThreadNamespace()
		if err != nil {
			done <- err
			return
		}
		defer own.Close()
		err = f()
		if back := unix.Setns(int(own.Fd()), unix.CLONE_NEWNET); back != nil {
			done <- errors.Join(err, fmt.Errorf("restore the thread's network namespace: %w", back))
			return // the thread stays locked, so it exits with this goroutine
		}
		runtime.UnlockOSThread()
		done <- err
	}()
	return <-done
}

func newNamespace() (s *namespace, err error) {
	err = onLockedThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("create a network namespace: %w", err)
		}
		file, err := openThreadNamespace()
		s = &namespace{file}
		return err
	})
	return s, err
}

// do runs f in s. Sockets and processes that f creates belong to s.
func (s *namespace) do(f func() error) error {
	return onLockedThread(func() error {
		if err := unix.Setns(int(s.file.Fd()), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter a network namespace: %w", err)
		}
		return f()
	})
}

// run runs a program in s.
func (s *namespace) run(input, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Stdin = strings.NewReader(input)
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	err := s.do(cmd.Start)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(out.String()))
	}
	return nil
}

// Net is a set of hosts on one bridge, each in its own namespace.
type Net struct {
	bridge *namespace
	hosts  map[string]*namespace
	addrs  map[string]string // the IP address of each host, without a port
}

// firewallRules drop all incoming packets whose source address is in the set "from".
const firewallRules = `table inet cut {
	set from { type ipv4_addr; }
	chain in { type filter hook input priority 0; ip saddr @from drop; }
}`

// New creates a network with the named hosts. It returns an error if this machine or user cannot create one.
func New(names ...string) (_ *Net, err error) {
	n := &Net{hosts: map[string]*namespace{}, addrs: map[string]string{}}
	defer func() {
		if err != nil {
			n.Close()
		}
	}()
	n.bridge, err = newNamespace()
	if err != nil {
		return nil, err
	}
	if err := n.bridge.run(bridgeSetup, "ip", "-batch", "-"); err != nil {
		return nil, err
	}
	for i, name := range names {
		n.hosts[name], err = newNamespace()
		if err != nil {
			return nil, err
		}
		n.addrs[name] = fmt.Sprintf("10.0.0.%d", i+1)
		if err := n.connect(i, n.hosts[name], n.addrs[name]); err != nil {
			return nil, err
		}
	}
	return n, nil
}

const bridgeSetup = `link set lo up
link add switch type bridge
link set switch up
addr add 10.0.0.254/24 dev switch
`

// connect attaches a host to the bridge.
func (n *Net) connect(i int, s *namespace, addr string) error {
	port := fmt.Sprintf("port%d", i)
	at := fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), s.file.Fd())
	return errors.Join(
		n.bridge.run(fmt.Sprintf(`link add %s type veth peer name eth0 netns %s
link set %s master switch up
`, port, at, port), "ip", "-batch", "-"),
		s.run(fmt.Sprintf(`link set lo up
addr add %s/24 dev eth0
link set eth0 up
`, addr), "ip", "-batch", "-"),
		s.run(firewallRules, "nft", "-f", "-"),
	)
}

// Close releases the network. The kernel removes it when no process uses it any more.
func (n *Net) Close() {
	for _, s := range n.hosts {
		if s != nil {
			_ = s.file.Close()
		}
	}
	if n.bridge != nil {
		_ = n.bridge.file.Close()
	}
}

// Addr returns the IP address of a host.
func (n *Net) Addr(host string) string { return n.addrs[host] }

// Start starts a process on a host.
func (n *Net) Start(host string, cmd *exec.Cmd) error { return n.hosts[host].do(cmd.Start) }

// Cut starts or stops dropping all packets from one host to another.
func (n *Net) Cut(from, to string, cut bool) error {
	verb := "delete"
	if cut {
		verb = "add"
	}
	return n.hosts[to].run("", "nft", verb, "element", "inet", "cut", "from", "{ "+n.addrs[from]+" }")
}

// Reset aborts all TCP connections of a host, and sends resets to their peers.
func (n *Net) Reset(host string) error {
	return n.hosts[host].run("", "ss", "--kill", "--tcp", "state", "established")
}

// Lose makes a host drop this percentage of the packets that it receives, at random, from now on.
func (n *Net) Lose(host string, percent int) error {
	return n.hosts[host].run(fmt.Sprintf(lossRules, percent), "nft", "-f", "-")
}

const lossRules = `table inet loss {
	chain input {
		type filter hook input priority 0
		iifname != "lo" numgen random mod 100 < %d drop
	}
}
`

// Dial connects from a host, or from the bridge if host is empty.
func (n *Net) Dial(ctx context.Context, host, addr string) (c net.Conn, err error) {
	err = n.namespaceOf(host).do(func() error {
		var d net.Dialer
		c, err = d.DialContext(ctx, "tcp", addr)
		return err
	})
	return c, err
}

// Listen listens on a host, or on the bridge if host is empty.
func (n *Net) Listen(host, addr string) (ln net.Listener, err error) {
	err = n.namespaceOf(host).do(func() error {
		ln, err = net.Listen("tcp", addr)
		return err
	})
	return ln, err
}

func (n *Net) namespaceOf(host string) *namespace {
	if host == "" {
		return n.bridge
	}
	return n.hosts[host]
}
