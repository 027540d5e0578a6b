//go:build linux

package kubernetes

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// routerIP is the address of the lab's own network namespace, which routes between the pods and
// runs the control plane.
const routerIP = "10.77.0.1"

// setUpRouter configures the lab's own network namespace as the router. The blackhole route makes a dead address
// silent, as in a cloud network: a connection to it times out and is not refused.
func setUpRouter() error {
	return errors.Join(
		runProgram("link set lo up\naddr add "+routerIP+"/32 dev lo\nroute add blackhole 10.77.0.0/16\n", "ip", "-batch", "-"),
		os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o644),
	)
}

// runProgram runs a program to its end, and includes its output in the error.
func runProgram(input, program string, args ...string) error {
	cmd := exec.Command(program, args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, out)
	}
	return nil
}

// onDiscardedThread calls f on a thread that is discarded afterwards, so f may change the thread's namespaces.
// Sockets and processes that f creates inherit them.
func onDiscardedThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		done <- f()
	}()
	return <-done
}

// sandbox is the network namespace of a pod, with a link to the router.
type sandbox struct {
	namespace *os.File
	ip, link  string
	sidecar   net.Listener // the sidecar proxy's listener; nil if the pod has no sidecar
}

var sandboxCount atomic.Int32

// newSandbox returns a sandbox with an address that was never used before.
func newSandbox() (*sandbox, error) {
	n := sandboxCount.Add(1)
	s := &sandbox{ip: fmt.Sprintf("10.77.%d.%d", 1+n/250, 1+n%250), link: fmt.Sprint("pod", n)}
	err := onDiscardedThread(func() (err error) {
		if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
			s.namespace, err = os.Open("/proc/thread-self/ns/net")
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("create a network namespace: %w", err)
	}
	router := fmt.Sprintf("link add %[1]s type veth peer name eth0 netns /proc/%[2]d/fd/%[3]d\naddr add %[4]s peer %[5]s dev %[1]s\nlink set %[1]s up\n",
		s.link, os.Getpid(), s.namespace.Fd(), routerIP, s.ip)
	pod := fmt.Sprintf("link set lo up\naddr add %s peer %[2]s dev eth0\nlink set eth0 up\nroute add default via %[2]s\n", s.ip, routerIP)
	if err := runProgram(router, "ip", "-batch", "-"); err != nil {
		return nil, err
	}
	return s, s.do(func() error { return runProgram(pod, "ip", "-batch", "-") })
}

// do calls f inside the sandbox.
func (s *sandbox) do(f func() error) error {
	return onDiscardedThread(func() error {
		if err := unix.Setns(int(s.namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter a network namespace: %w", err)
		}
		return f()
	})
}

// setLinkUp brings the sandbox's link to the router up or down.
func (s *sandbox) setLinkUp(up bool) error {
	return runProgram("", "ip", "link", "set", s.link, map[bool]string{true: "up", false: "down"}[up])
}

func (s *sandbox) close() error {
	if s.sidecar != nil {
		s.sidecar.Close()
	}
	return errors.Join(s.setLinkUp(false), s.namespace.Close())
}

// startSidecar redirects inbound connections for the node's port to a proxy. Like Istio's sidecar, the
// proxy connects to the application from 127.0.0.6.
func (s *sandbox) startSidecar() error {
	err := s.do(func() (err error) {
		s.sidecar, err = net.Listen("tcp4", ":15006")
		if err != nil {
			return err
		}
		return runProgram("table ip mesh {\nchain inbound {\ntype nat hook prerouting priority -100\ntcp dport "+nodePort+" redirect to :15006\n}\n}\n", "nft", "-f", "-")
	})
	if err != nil {
		return err
	}
	go serveProxy(s.sidecar, io.Copy, func() (conn net.Conn, err error) {
		err = s.do(func() error {
			dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 6)}}
			conn, err = dialer.Dial("tcp4", net.JoinHostPort(s.ip, nodePort))
			return err
		})
		return conn, err
	})
	return nil
}

// serveProxy is a TCP proxy. It returns when the listener is closed.
func serveProxy(listener net.Listener, pipe func(io.Writer, io.Reader) (int64, error), dial func() (net.Conn, error)) {
	for {
		in, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer in.Close()
			out, err := dial()
			if err != nil {
				return
			}
			go func() {
				defer out.Close()
				_, _ = pipe(out, in) // an error is the usual end of a connection
			}()
			_, _ = pipe(in, out)
		}()
	}
}

// apiRoute is the path from one site's pods to the API server. It counts their traffic, and can
// fail without affecting other sites.
type apiRoute struct {
	listener           net.Listener
	down               atomic.Bool
	bytes, connections atomic.Int64
}

func newAPIRoute() (*apiRoute, error) {
	listener, err := net.Listen("tcp", routerIP+":0")
	if err != nil {
		return nil, err
	}
	r := &apiRoute{listener: listener}
	go serveProxy(listener, r.pipe, func() (net.Conn, error) {
		r.connections.Add(1)
		return net.Dial("tcp", apiAddress)
	})
	return r, nil
}

// pipe copies one direction of a connection. If the connection is used while the route is down, it stays open and
// silent forever, as when a load balancer has lost its state.
func (r *apiRoute) pipe(to io.Writer, from io.Reader) (int64, error) {
	for buffer := make([]byte, 32<<10); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return 0, err
		}
		if r.down.Load() {
			return io.Copy(io.Discard, from)
		}
		r.bytes.Add(int64(n))
		if _, err := to.Write(buffer[:n]); err != nil {
			return 0, err
		}
	}
}
