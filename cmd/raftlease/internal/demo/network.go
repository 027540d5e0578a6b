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

// partitionableNetwork wraps the machine's network so that a node can be partitioned. As in a network that drops
// packets, a partition closes no connection: data waits on both sides, and flows again when the partition heals.
type partitionableNetwork struct {
	machine   transport.Network
	partition sync.RWMutex // write-locked during a partition
}

// Listen returns the listener that the director created. The director keeps it open, so that no other process
// gets the port while the node is dead. A node that cannot inherit a listener opens its own.
func (n *partitionableNetwork) Listen(addr string) (ln net.Listener, err error) {
	if inheritsListener {
		ln, err = net.FileListener(os.NewFile(listenerFD, "listener"))
	} else {
		ln, err = n.machine.Listen(addr)
	}
	if err != nil {
		return nil, err
	}
	return listener{ln, n}, nil
}

func (n *partitionableNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.machine.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return n.makePartitionable(conn), nil
}

type listener struct {
	net.Listener
	network *partitionableNetwork
}

func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.network.makePartitionable(conn), nil
}

// makePartitionable relays conn through an in-memory pipe, and returns the node's end of the pipe. The pipe lets Close
// and deadlines work during a partition. When one direction ends, the relay closes both.
func (n *partitionableNetwork) makePartitionable(conn net.Conn) net.Conn {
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

// gatedReader is a reader that does not return data until the current partition, if any, has healed.
type gatedReader struct {
	io.Reader
	network *partitionableNetwork
}

func (p gatedReader) Read(b []byte) (int, error) {
	k, err := p.Reader.Read(b)
	p.network.partition.RLock()
	defer p.network.partition.RUnlock()
	return k, err
}
