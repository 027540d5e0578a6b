package client_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
	_ "github.com/raftlease/raftlease/test/bubble"
	"github.com/raftlease/raftlease/transport/memnet"
	"github.com/raftlease/raftlease/transport/rpc"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// town is a network in memory with members of clusters, in virtual time.
type town struct {
	testing.TB
	network *memnet.Network
	jobs    int
}

func inTown(t *testing.T, f func(t *town)) {
	synctest.Test(t, func(t *testing.T) { f(&town{TB: t, network: memnet.New()}) })
}

// client returns a client on a host of its own.
func (t *town) client(host string, addrs ...string) *client.Client {
	return dial(t, client.Config{Dial: t.network.Host(host).Dial}, addrs...)
}

// body is a cluster whose members share a store and know who the members are.
type body struct {
	town  *town
	id    string
	store *memstore.Store

	patient time.Duration // what a member that closes has to answer

	mu      sync.Mutex
	members map[string]*member // by address
	former  []string           // addresses of members that are gone, and named all the same
	index   uint64             // rises with every change of members
	asked   int                // how often who the members are
	renewed map[string]int     // how often, by address
	full    []string           // hosts that have no room for followers
}

func (t *town) cluster(id string, hosts ...string) *body {
	b := &body{town: t, id: id, store: newStore(t), members: map[string]*member{}, renewed: map[string]int{}}
	for _, host := range hosts {
		b.open(host)
	}
	return b
}

func at(host string) string { return host + ":7400" }

// open adds a member.
func (b *body) open(host string) {
	b.town.Helper()
	ln, err := b.town.network.Host(host).Listen(at(host))
	if err != nil {
		b.town.Fatal(err)
	}
	m := startOn(b.town, ln, b.store, func(m *member) {
		m.id, m.cluster = b.id, &clerk{body: b, id: host}
		m.intercept = func(_ context.Context, verb string) error {
			b.mu.Lock()
			defer b.mu.Unlock()
			if verb == "renew" {
				b.renewed[at(host)]++
			}
			return nil
		}
	})
	b.mu.Lock()
	defer b.mu.Unlock()
	b.members[at(host)] = m
	b.index++
}

// close removes a member.
func (b *body) close(host string) {
	b.mu.Lock()
	m := b.members[at(host)]
	delete(b.members, at(host))
	b.former = append(b.former, at(host))
	b.index++
	b.mu.Unlock()
	m.finish(b.town, b.patient)
}

func (b *body) replace(old, young string) {
	b.open(young)
	b.close(old)
}

// replaceAll replaces the members a, b and c of one round by those of the next.
func (b *body) replaceAll(round int, pace time.Duration) {
	b.mu.Lock()
	b.former = nil
	b.mu.Unlock()
	for _, host := range []string{"b", "c", "a"} {
		time.Sleep(pace)
		b.replace(fmt.Sprint(host, round), fmt.Sprint(host, round+1))
	}
}

// stick makes a member know for ever what it knows now, but for what change changes.
func (b *body) stick(host string, change func(*pb.StatusResponse)) {
	clerk := b.members[at(host)].cluster.(*clerk)
	b.mu.Lock()
	defer b.mu.Unlock()
	s := clerk.status()
	change(s)
	clerk.stuck = s
}

// questions returns how many there were since it was called last.
func (b *body) questions() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer func() { b.asked = 0 }()
	return b.asked
}

// renewals returns how often a member has been asked for one.
func (b *body) renewals(host string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.renewed[at(host)]
}

// clerk tells the status of one member.
type clerk struct {
	raftleasev1connect.UnimplementedClusterServiceHandler
	*body
	id    string
	stuck *pb.StatusResponse // of one that no longer learns anything
}

// Status implements ClusterServiceHandler.
func (c *clerk) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.status(), nil
}

// Follow answers as a node does.
func (c *clerk) Follow(ctx context.Context, req *pb.FollowRequest) (*pb.FollowResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	c.mu.Lock()
	c.asked++
	full := slices.Contains(c.full, c.id)
	c.mu.Unlock()
	if full {
		return nil, rpc.Error(&pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_UNAVAILABLE}, "too many calls")
	}
	for {
		c.mu.Lock()
		res := &pb.FollowResponse{Members: fmt.Sprint(c.index), Status: c.status()}
		c.mu.Unlock()
		if res.Members != req.Members || ctx.Err() != nil {
			return res, nil
		}
		select {
		case <-time.After(time.Second / 2):
		case <-ctx.Done():
		}
	}
}

// status is called with mu held.
func (c *clerk) status() *pb.StatusResponse {
	if c.stuck != nil {
		return c.stuck
	}
	s := &pb.StatusResponse{Id: c.id, ClusterId: c.body.id, LeaderId: c.id, AppliedIndex: c.index}
	for _, addr := range slices.AppendSeq(slices.Clone(c.former), maps.Keys(c.members)) {
		s.Members = append(s.Members, &pb.Member{Address: addr})
	}
	return s
}

// hold runs jobs under leases of c until the returned function is called, which
// returns how many have lost their lease.
func (t *town) hold(c *client.Client, jobs int) (lost func() int) {
	ctx, cancel := context.WithCancel(bg)
	var all sync.WaitGroup
	var mu sync.Mutex
	var gone []error
	for range jobs {
		t.jobs++
		job := lease.Job{Name: fmt.Sprint("job ", t.jobs)}
		all.Go(func() {
			err := lease.Run(ctx, c, job, func(ctx context.Context, _ lease.Grant) error {
				<-ctx.Done()
				return context.Cause(ctx)
			})
			if !errors.Is(err, context.Canceled) {
				mu.Lock()
				defer mu.Unlock()
				gone = append(gone, err)
			}
		})
	}
	return func() int {
		cancel()
		all.Wait()
		if len(gone) > 0 {
			t.Log(gone[0])
		}
		return len(gone)
	}
}
