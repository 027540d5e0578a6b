package client

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// G4: whatever a member responds, the queue time is capped at the time in flight, so a grant never has more than its
// TTL left.
func FuzzGranted(f *testing.F) {
	for _, resp := range []*pb.AcquireResponse{
		{Token: 1, Ttl: durationpb.New(time.Minute), Parked: durationpb.New(time.Hour)},
		{Token: 1 << 60, Ttl: durationpb.New(-time.Minute), Parked: durationpb.New(-time.Hour)},
		{Parked: &durationpb.Duration{Seconds: 1 << 62, Nanos: -5}, Ttl: &durationpb.Duration{Seconds: 1 << 62}},
	} {
		b, _ := proto.Marshal(resp)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var resp pb.AcquireResponse
		if proto.Unmarshal(b, &resp) != nil {
			return
		}
		req := &pb.AcquireRequest{Name: "n", Owner: "o", Ttl: durationpb.New(time.Minute)}
		g, err := grantFromResponse(lease.NewAnchor(), req, &resp)
		if bad := resp.Token == 0 || resp.Token > lease.MaxToken; bad || err != nil {
			if !bad || err == nil {
				t.Errorf("%v became %+v, %v", &resp, g, err)
			}
			return
		}
		if g.Name != req.Name || g.Owner != req.Owner || g.Token != resp.Token || g.TTL <= 0 {
			t.Errorf("%v became %+v", &resp, g)
		}
		if left := g.Remaining(); left > lease.Shorter(g.TTL) {
			t.Errorf("%v became a grant with %v left of %v", &resp, left, g.TTL)
		}
	})
}
