package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// fakeAdminService is the administrative service of a member. It records its requests, and responds with the given
// errors in order, and then with success.
type fakeAdminService struct {
	raftleasev1connect.UnimplementedClusterServiceHandler
	status *pb.StatusResponse

	mu        sync.Mutex
	responses []error
	requests  []string
}

func (o *fakeAdminService) respond(format string, args ...any) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.requests = append(o.requests, fmt.Sprintf(format, args...))
	if len(o.responses) == 0 {
		return nil
	}
	err := o.responses[0]
	o.responses = o.responses[1:]
	return err
}

func (o *fakeAdminService) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return o.status, o.respond("status")
}

func (o *fakeAdminService) RemoveMember(_ context.Context, r *pb.RemoveMemberRequest) (*pb.RemoveMemberResponse, error) {
	return &pb.RemoveMemberResponse{}, o.respond("remove %s", r.Id)
}

func (o *fakeAdminService) Transfer(_ context.Context, r *pb.TransferRequest) (*pb.TransferResponse, error) {
	return &pb.TransferResponse{LeaderId: "n2"}, o.respond("transfer to %q", r.To)
}

func (o *fakeAdminService) Break(_ context.Context, r *pb.BreakRequest) (*pb.BreakResponse, error) {
	return &pb.BreakResponse{Owner: "a", Token: 7}, o.respond("break %s", r.Name)
}

func (o *fakeAdminService) Handover(_ context.Context, r *pb.HandoverRequest) (*pb.HandoverResponse, error) {
	return &pb.HandoverResponse{Token: 8}, o.respond("hand over %s to %s", r.Name, r.To)
}

func dialAdmin(t *testing.T, responses ...error) (*client.Client, *fakeAdminService) {
	t.Helper()
	o := &fakeAdminService{status: &pb.StatusResponse{}, responses: responses}
	m := startMember(t, newStore(t), func(m *member) { m.cluster = o })
	return dial(t, client.Config{}, m.addr), o
}

var adminCalls = []struct {
	request string
	once    bool
	call    func(ctx context.Context, c *client.Client) (any, error)
	want    any
}{
	{"remove n4", false, func(ctx context.Context, c *client.Client) (any, error) { return nil, c.RemoveMember(ctx, "n4") }, nil},
	{`transfer to ""`, false, func(ctx context.Context, c *client.Client) (any, error) { return c.Transfer(ctx, "") }, "n2"},
	{`transfer to "n3"`, false, func(ctx context.Context, c *client.Client) (any, error) { return c.Transfer(ctx, "n3") }, "n2"},
	{"break x", true, func(ctx context.Context, c *client.Client) (any, error) {
		was, err := c.Break(ctx, "x")
		return fmt.Sprint(was.Name, was.Owner, was.Token), err
	}, "xa7"},
	{"hand over x to b", false, func(ctx context.Context, c *client.Client) (any, error) {
		return c.Handover(ctx, "x", "b")
	}, uint64(8)},
	{"status", false, func(ctx context.Context, c *client.Client) (any, error) {
		s, err := c.Status(ctx, "")
		return s.ID, err
	}, ""},
}

func TestClient_RetriesAdminCalls(t *testing.T) {
	t.Parallel()
	for _, op := range adminCalls {
		t.Run(op.request, func(t *testing.T) {
			c, o := dialAdmin(t, errRemoteUnavailable, errRemoteClosed)
			got, err := op.call(testContext(t), c)
			if err != nil || got != op.want {
				t.Errorf("got %v, %v, want %v", got, err, op.want)
			}
			if want := []string{op.request, op.request, op.request}; !reflect.DeepEqual(o.requests, want) {
				t.Errorf("requests %q, want %q", o.requests, want)
			}
		})
	}
}

// Retrying a break that may have been executed could end the next holder's grant.
func TestClient_BreakIsNotRetriedAfterAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	for _, op := range adminCalls {
		for name, answer := range map[string]error{"unknown": errRemoteUnknown, "no detail": errNoDetail} {
			t.Run(op.request+", "+name, func(t *testing.T) {
				c, o := dialAdmin(t, errRemoteUnavailable, answer)
				_, err := op.call(testContext(t), c)
				attempts := 3
				if op.once {
					attempts = 2
				}
				if errors.Is(err, lease.ErrUnknownOutcome) != op.once || errors.Is(err, lease.ErrUnavailable) {
					t.Errorf("got %v, want ErrUnknownOutcome: %v", err, op.once)
				}
				if len(o.requests) != attempts {
					t.Errorf("%d attempts, want %d", len(o.requests), attempts)
				}
			})
		}
	}
}

// G6: a refusal after an unknown outcome proves nothing. The first attempt may have handed the lease over, and the new
// holder may already have released it.
func TestClient_HandoverRefusedAfterAnUnknownOutcome(t *testing.T) {
	c, _ := dialAdmin(t, errRemoteUnknown, wireError(lease.ErrNotFound))
	if token, err := c.Handover(testContext(t), "x", "b"); !errors.Is(err, lease.ErrUnknownOutcome) || errors.Is(err, lease.ErrNotFound) || token != 0 {
		t.Errorf("got %d, %v, want ErrUnknownOutcome alone", token, err)
	}
}

// G6: FullError and DeniedError mean "not executed", but only for the last attempt. An earlier attempt with an unknown
// outcome makes the outcome of the whole call unknown.
func TestClient_NotExecutedAfterAnUnknownOutcome(t *testing.T) {
	fault := lease.Fault{Field: "f", Value: "v", Allowed: "a"}
	for _, last := range []error{&lease.FullError{Fault: fault}, &lease.DeniedError{Fault: fault}} {
		c, _ := dialAdmin(t, errRemoteUnknown, wireError(last))
		if err := c.RemoveMember(testContext(t), "b"); !errors.Is(err, lease.ErrUnknownOutcome) || errors.Is(err, lease.ErrUnavailable) {
			t.Errorf("got %v, want ErrUnknownOutcome alone", err)
		}
	}
}

func TestClient_BreakOfAFreeName(t *testing.T) {
	c, _ := dialAdmin(t, wireError(lease.ErrNotFound))
	if was, err := c.Break(testContext(t), "x"); !errors.Is(err, lease.ErrNotFound) || was.Held() || was.Token != 0 {
		t.Errorf("got %+v, %v, want ErrNotFound alone", was, err)
	}
}

func TestClient_StatusOfOneMember(t *testing.T) {
	a, b := startMember(t, newStore(t)), startMember(t, newStore(t))
	c := dial(t, client.Config{}, a.addr)
	for _, m := range []*member{a, b} {
		if s, err := c.Status(testContext(t), m.addr); err != nil || s.ID != m.addr {
			t.Errorf("status of %q: %q, %v", m.addr, s.ID, err)
		}
	}
	// This call is not retried, so it returns at once.
	if s, err := c.Status(bg, loopback.Addr(t)); !errors.Is(err, lease.ErrUnavailable) {
		t.Errorf("status of a dead member: %+v, %v, want ErrUnavailable", s, err)
	}
	b.stop(t)
	if _, err := c.Get(testContext(t), "x"); !errors.Is(err, lease.ErrNotFound) {
		t.Errorf("get: %v; a status must not change which member is used", err)
	}
}

func TestStatus_MatchesProtoFields(t *testing.T) {
	c, o := dialAdmin(t)
	o.status = &pb.StatusResponse{
		Id: "n1", ClusterId: "c", Address: "h:1", State: "follower", LeaderId: "n2", LeaderAddress: "h:2", Term: 3, AppliedIndex: 4,
		CommitIndex: 5, LastIndex: 6, Members: []*pb.Member{{Id: "n2", Address: "h:2", Voter: true, Leader: true, Silent: durationpb.New(time.Minute)}}, Leases: 7,
		NextToken: 8, LastContact: durationpb.New(250 * time.Millisecond), Version: "v", Owner: "o", Waiting: "w",
		Limits: []*pb.Limit{{Of: "names", Used: 1, Most: 2}},
	}
	got, err := c.Status(testContext(t), "")
	want := client.Status{
		ID: "n1", Cluster: "c", Address: "h:1", State: "follower", Leader: "n2", LeaderAddress: "h:2", Term: 3, AppliedIndex: 4,
		CommitIndex: 5, LastIndex: 6, Members: []client.Member{{ID: "n2", Address: "h:2", Voter: true, Leader: true, Silent: time.Minute}}, Leases: 7,
		NextToken: 8, LastContact: 250 * time.Millisecond, HasContact: true, Version: "v", Owner: "o", Waiting: "w",
		Limits: []cluster.Limit{{Of: "names", Used: 1, Most: 2}},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v, want %+v", got, err, want)
	}
	for _, c := range []struct {
		s    client.Status
		want string
	}{
		{got, `{"id":"n1","clusterId":"c","address":"h:1","state":"follower","leaderId":"n2","leaderAddress":"h:2","term":3,` +
			`"appliedIndex":4,"commitIndex":5,"lastIndex":6,"members":[{"id":"n2","address":"h:2","voter":true,"leader":true,"silent":60000}],` +
			`"leases":7,"nextToken":8,"limits":[{"of":"names","used":1,"most":2}],"warnings":[],"owner":"o","waiting":"w","version":"v","lastContact":250}`},
		{client.Status{}, `{"id":"","clusterId":"","address":"","state":"","leaderId":"","leaderAddress":"","term":0,` +
			`"appliedIndex":0,"commitIndex":0,"lastIndex":0,"members":null,"leases":0,"nextToken":0,"warnings":[],"owner":"","version":""}`},
	} {
		if b, err := json.Marshal(c.s); err != nil || string(b) != c.want {
			t.Errorf("got\n%s, %v, want\n%s", b, err, c.want)
		}
	}
}
