package client

import (
	"container/list"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
	"github.com/raftlease/raftlease/transport/secure"
)

// Client asks a cluster. Safe for concurrent use. Close it when it is no longer
// needed.
type Client struct {
	limits  lease.Limits
	patient time.Duration // Config.AttemptTimeout
	rpc     *rpc.Clients
	members *members
	outage  outage
	cluster *rpc.Cluster // the one that has answered
	resolve resolver     // nil when Config.Dial does that
	proof   secure.Credentials

	ctx    context.Context // ends with Close
	cancel context.CancelFunc

	writer uint64        // names this client in what it puts
	puts   atomic.Uint64 // calls so far

	mu        sync.Mutex
	closed    bool
	following bool           // follow runs, or has
	cancels   list.List      // of context.CancelCauseFunc: one for each call under way
	calls     sync.WaitGroup // calls under way; Add only under mu, or within a call
}

// Dial is Open with nothing but addresses.
func Dial(addrs ...string) (*Client, error) { return Open(Config{Addrs: addrs}) }

// Open returns a client of the cluster that cfg names, or a *lease.InvalidError.
// It connects to nobody: that is left to the first call.
func Open(cfg Config) (*Client, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	var resolve resolver
	if cfg.Dial == nil {
		resolve = net.DefaultResolver.LookupHost
	}
	proof, err := secure.Choose(false, cfg.Secret, cfg.TLS, nil)
	if err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	ctx, cancel := context.WithCancel(context.Background())
	c := &Client{
		limits:  cfg.Limits,
		patient: cfg.AttemptTimeout,
		resolve: resolve,
		proof:   proof,
		outage:  outage{log: cfg.Logger},
		writer:  rand.Uint64(),
		ctx:     ctx,
		cancel:  cancel,
	}
	c.rpc = rpc.NewClients(func(ctx context.Context, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, c.patient/2)
		defer cancel()
		conn, err := cfg.Dial(ctx, addr)
		if err != nil || proof == nil {
			return conn, err
		}
		return proof.Connect(ctx, conn)
	})
	c.cluster = c.rpc.OneCluster()
	c.members = newMembers(cfg.Addrs, c.member)
	return c, nil
}

// Close ends the client: calls under way and later ones return lease.ErrClosed,
// those under way also lease.ErrUnknownOutcome when they may have been carried
// out. It waits for them. Grants keep their deadlines. It is idempotent and always
// returns nil. It must not be called from within the function of a Watch.
func (c *Client) Close() error {
	c.mu.Lock()
	c.closed = true
	for e := c.cancels.Front(); e != nil; e = e.Next() {
		e.Value.(context.CancelCauseFunc)(lease.ErrClosed)
	}
	c.mu.Unlock()
	c.cancel()
	c.calls.Wait()
	c.rpc.Close()
	return nil
}

// SetSecret replaces Config.Secret while the client goes on. Connections that rest on a
// secret that is taken out end; their calls are tried again.
func (c *Client) SetSecret(secret string) error { return secure.Replace(c.proof, secret) }

// Guarantee returns lease.Exclusive.
func (c *Client) Guarantee() lease.Guarantee { return lease.Exclusive }

// begin starts v. Its context ends with ctx, or with the client and
// lease.ErrClosed as the cause; end has to be called when the call is over.
func (c *Client) begin(ctx context.Context, v call) (_ context.Context, end func(), err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
		return nil, nil, fmt.Errorf("%s: %w", v, lease.ErrClosed)
	case ctx.Err() != nil:
		return nil, nil, fmt.Errorf("%s: %w: %w", v, lease.ErrUnavailable, context.Cause(ctx))
	}
	if !c.following && v.only == nil { // a call to one address needs no other members
		c.following = true
		c.calls.Go((&follower{Client: c}).follow)
	}
	c.calls.Add(1)
	ctx, cancel := context.WithCancelCause(ctx)
	entry := c.cancels.PushBack(cancel)
	return ctx, func() {
		c.mu.Lock()
		c.cancels.Remove(entry)
		c.mu.Unlock()
		cancel(nil)
		c.calls.Done()
	}, nil
}

var _ lease.FullStore = (*Client)(nil)
