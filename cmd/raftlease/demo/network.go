package demo

import (
	"context"
	"io"
	"net"
	"os"
	"sync"

	"github.com/raftlease/raftlease/transport"
)

// listenerFD is the file descriptor of a child's listener: the first after stdin, stdout and stderr.
const listenerFD = 3

// network wraps the machine's network so that a node can be partitioned. As in a network that drops packets, a
// partition closes no connection: data waits on both sides, and flows again when the partition heals.
type network struct {
	machine   transport.Network
	partition sync.RWMutex // write-locked during a partition
}

// Listen returns the listener that the director created. The director keeps it open, so that no other process
// gets the port while the node is dead.
func (n *network) Listen(string) (net.Listener, error) {
	ln, err := net.FileListener(os.NewFile(listenerFD, "listener"))
	if err != nil {
		return nil, err
	}
	return listener{ln, n}, nil
}

func (n *network) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.machine.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return n.attach(conn), nil
}

type listener struct {
	net.Listener
	network *network
}

func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.network.attach(conn), nil
}

// attach returns the node's end of conn. It is a pipe, so that Close and deadlines also work during a partition.
// When either direction ends, both do.
func (n *network) attach(conn net.Conn) net.Conn {
	node, far := net.Pipe()
	relay := func(dst, src net.Conn) {
		defer dst.Close()
		defer src.Close()
		_, _ = io.Copy(dst, gatedReader{src, n}) // both ends notice an error themselves
	}
	go relay(conn, far)
	go relay(far, conn)
	return node
}

// gatedReader holds back the data that it has read during a partition.
type gatedReader struct {
	io.Reader
	network *network
}

func (p gatedReader) Read(b []byte) (int, error) {
	k, err := p.Reader.Read(b)
	p.network.partition.RLock()
	defer p.network.partition.RUnlock()
	return k, err
}
