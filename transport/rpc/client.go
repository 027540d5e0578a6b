package rpc

import (
	"context"
	"fmt"
	"net"
	"net/http"

	"connectrpc.com/connect"

	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// Dialer connects to "host:port". It gives up when ctx ends.
type Dialer func(ctx context.Context, addr string) (net.Conn, error)

// Clients are the clients of all services on all nodes. Calls to one address
// share a connection. Safe for concurrent use.
type Clients struct {
	conns     *conns
	transport *http.Transport
	http      *http.Client
}

// NewClients returns clients that connect with dial.
func NewClients(dial Dialer) *Clients {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	conns := newConns(dial)
	t := &http.Transport{
		Protocols: &protocols,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			if !mayDial(ctx) {
				return nil, notSentError{fmt.Errorf("none of %d connections to %q took the call", maxDials, addr)}
			}
			conn, err := conns.dial(ctx, addr)
			if err != nil {
				return nil, notSentError{fmt.Errorf("dial %q: %w", addr, err)}
			}
			return conn, nil
		},
		HTTP2:              &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: pingTimeout},
		MaxConnsPerHost:    maxConns,
		IdleConnTimeout:    idleTimeout,
		DisableCompression: true,
	}
	return &Clients{conns: conns, transport: t, http: &http.Client{
		Transport:     t,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// Close closes all connections, which ends the calls under way, and gives up
// those that are being opened. Later calls fail as not sent. Idempotent.
func (c *Clients) Close() {
	c.conns.close()
	c.transport.CloseIdleConnections()
}

var clientOptions = []connect.ClientOption{
	connect.WithInterceptors(marking{}),
	connect.WithReadMaxBytes(maxMessage),
	connect.WithSendMaxBytes(maxMessage),
	connect.WithAcceptCompression("gzip", nil, nil), // on one network the time is worth more than the bytes
}

// Lease returns the lease service of the node at addr.
func (c *Clients) Lease(addr string) raftleasev1connect.LeaseServiceClient {
	return c.lease(addr)
}

func (c *Clients) lease(addr string, more ...connect.Interceptor) raftleasev1connect.LeaseServiceClient {
	return raftleasev1connect.NewLeaseServiceClient(c.http, "http://"+addr, connect.WithInterceptors(more...), connect.WithClientOptions(clientOptions...))
}

// Cluster returns the operators' service of the node at addr.
func (c *Clients) Cluster(addr string) raftleasev1connect.ClusterServiceClient {
	return raftleasev1connect.NewClusterServiceClient(c.http, "http://"+addr, clientOptions...)
}

// Peer returns the members' service of the node at addr.
func (c *Clients) Peer(addr string) raftleasev1connect.PeerServiceClient {
	return raftleasev1connect.NewPeerServiceClient(c.http, "http://"+addr, clientOptions...)
}
