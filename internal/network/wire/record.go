package wire

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// MaxRenewals is the maximum number of renewals in one RenewManyRequest.
const MaxRenewals = 512

// Record converts a Lease message into a record. They share the data.
func Record(l *pb.Lease) lease.Record {
	return lease.Record{
		Name: l.GetName(), Owner: l.GetOwner(), Token: l.GetToken(), TTL: l.GetTtl().AsDuration(),
		Remaining: l.GetRemaining().AsDuration(), Data: l.GetData(), DataToken: l.GetDataToken(), Index: l.GetIndex(),
	}
}

// Records applies Record to each message.
func Records(ls []*pb.Lease) []lease.Record {
	rs := make([]lease.Record, len(ls))
	for i, l := range ls {
		rs[i] = Record(l)
	}
	return rs
}

// Lease converts a record into a Lease message. They share the data.
func Lease(r lease.Record) *pb.Lease {
	return &pb.Lease{
		Name: r.Name, Owner: r.Owner, Token: r.Token, Ttl: optionalDuration(r.TTL), Remaining: optionalDuration(r.Remaining),
		Data: r.Data, DataToken: r.DataToken, Index: r.Index,
	}
}

// Leases applies Lease to each record.
func Leases(rs []lease.Record) []*pb.Lease {
	ls := make([]*pb.Lease, len(rs))
	for i, r := range rs {
		ls[i] = Lease(r)
	}
	return ls
}

// Waiting converts Waiting messages into lease.Waiting values.
func Waiting(ms []*pb.Waiting) []lease.Waiting {
	var ws []lease.Waiting
	for _, m := range ms {
		ws = append(ws, lease.Waiting{Owner: m.GetOwner(), Waited: m.GetWaited().AsDuration()})
	}
	return ws
}

// WaitingMessages is the reverse of Waiting.
func WaitingMessages(ws []lease.Waiting) []*pb.Waiting {
	var ms []*pb.Waiting
	for _, w := range ws {
		ms = append(ms, &pb.Waiting{Owner: w.Owner, Waited: durationpb.New(w.Waited)})
	}
	return ms
}

// Holdings converts the messages of a history into lease.Holding values.
func Holdings(ms []*pb.Holding) []lease.Holding {
	hs := make([]lease.Holding, len(ms))
	for i, m := range ms {
		hs[i] = lease.Holding{
			Name: m.GetName(), Owner: m.GetOwner(), Token: m.GetToken(), TTL: m.GetTtl().AsDuration(),
			Since: timeFromMillis(m.GetSince()), Until: timeFromMillis(m.GetUntil()), End: m.GetEnd(), Waited: m.GetWaited().AsDuration(),
			Outcome: lease.Outcome(m.GetOutcome()),
		}
	}
	return hs
}

// HoldingMessages is the reverse of Holdings.
func HoldingMessages(hs []lease.Holding) []*pb.Holding {
	ms := make([]*pb.Holding, len(hs))
	for i, h := range hs {
		ms[i] = &pb.Holding{
			Name: h.Name, Owner: h.Owner, Token: h.Token, Ttl: optionalDuration(h.TTL),
			Since: timeToMillis(h.Since), Until: timeToMillis(h.Until), End: h.End, Waited: optionalDuration(h.Waited),
			Outcome: string(h.Outcome),
		}
	}
	return ms
}

func timeFromMillis(ms uint64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(ms))
}

func timeToMillis(t time.Time) uint64 {
	if t.IsZero() {
		return 0
	}
	return uint64(max(t.UnixMilli(), 1))
}

func optionalDuration(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

var eventKinds = map[lease.EventKind]pb.EventKind{
	lease.EventState:    pb.EventKind_EVENT_KIND_STATE,
	lease.EventSynced:   pb.EventKind_EVENT_KIND_SYNCED,
	lease.EventGranted:  pb.EventKind_EVENT_KIND_GRANTED,
	lease.EventExtended: pb.EventKind_EVENT_KIND_EXTENDED,
	lease.EventReleased: pb.EventKind_EVENT_KIND_RELEASED,
	lease.EventExpired:  pb.EventKind_EVENT_KIND_EXPIRED,
	lease.EventBroken:   pb.EventKind_EVENT_KIND_BROKEN,
	lease.EventData:     pb.EventKind_EVENT_KIND_DATA,
}

// WatchResponse converts an event into a message.
func WatchResponse(e lease.Event) *pb.WatchResponse {
	return &pb.WatchResponse{Index: e.Index, Kind: eventKinds[e.Kind], Lease: Lease(e.Record)}
}

// Event converts a message into an event. It returns false for a kind that only a newer version knows.
func Event(m *pb.WatchResponse) (lease.Event, bool) {
	for kind, k := range eventKinds {
		if k == m.Kind {
			return lease.Event{Index: m.Index, Kind: kind, Record: Record(m.Lease)}, true
		}
	}
	return lease.Event{}, false
}
