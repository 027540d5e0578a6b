package service

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/kit/seed"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

func drawRenewal(t *rapid.T) granter.Request {
	text := rapid.OneOf(rapid.StringN(0, 4, -1), rapid.StringN(0, -1, lease.MaxNameLen), rapid.StringN(100, 200, -1))
	return granter.Request{
		Verb: granter.Renew, Name: text.Draw(t, "name"), Owner: text.Draw(t, "owner"),
		Token: rapid.Uint64().Draw(t, "token"), TTL: time.Duration(rapid.Int64().Draw(t, "ttl")),
	}
}

// corrupt returns b with a few bytes replaced, inserted or removed.
func corrupt(t *rapid.T, b []byte) []byte {
	b = slices.Clone(b)
	for range rapid.IntRange(1, 3).Draw(t, "edits") {
		from := rapid.IntRange(0, len(b)).Draw(t, "from")
		to := rapid.IntRange(from, min(from+2, len(b))).Draw(t, "to")
		b = slices.Replace(b, from, to, rapid.SliceOfN(rapid.Byte(), 0, 2).Draw(t, "bytes")...)
	}
	return b
}

func TestRenewal_EncodesLikeProto(t *testing.T) {
	rapid.Check(seed.Rapid(t), func(t *rapid.T) {
		r := drawRenewal(t)
		want, err := proto.Marshal(requestToPeerCall(&r))
		if got := encodeRenewal(&r); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("encoded as %x, want %x (%v)", got, want, err)
		}
		if got, ok := decodeRenewal(want); !ok || !reflect.DeepEqual(got, r) {
			t.Fatalf("decoded as %+v, %v", got, ok)
		}
	})
}

// Every message that decodeRenewal accepts has the same meaning to package proto.
func TestRenewal_DecodesLikeProto(t *testing.T) {
	rapid.Check(seed.Rapid(t), func(t *rapid.T) {
		r := drawRenewal(t)
		for range 50 {
			b := corrupt(t, encodeRenewal(&r))
			got, ok := decodeRenewal(b)
			if !ok {
				continue
			}
			var call pb.PeerCall
			err := proto.Unmarshal(b, &call)
			if err != nil || !proto.Equal(&call, requestToPeerCall(&got)) {
				t.Fatalf("%x decoded as %+v, but by proto as %v, %v", b, got, &call, err)
			}
		}
	})
}

func TestRenewal_LeavesOtherCallsToProto(t *testing.T) {
	for name, change := range map[string]func(*granter.Request){
		"another verb":                 func(r *granter.Request) { r.Verb = granter.Acquire },
		"an extra field in the middle": func(r *granter.Request) { r.After = "a" },
		"an extra field at the end":    func(r *granter.Request) { r.Data = []byte("a") },
	} {
		r := granter.Request{Verb: granter.Renew, Name: "job", Owner: "a", Token: 1, TTL: time.Second}
		change(&r)
		b, err := proto.Marshal(requestToPeerCall(&r))
		if _, ok := decodeRenewal(b); ok || err != nil {
			t.Errorf("%s: decoded as a renewal: %v, %v", name, ok, err)
		}
	}
	if _, ok := decodeRenewal(confirmRequest); ok {
		t.Error("a quorum check decoded as a renewal")
	}
}

func TestRenewal_ResponseKeepsHandoverAndError(t *testing.T) {
	for _, wantedBy := range []string{"", "b"} {
		a, err := decodeResponse(renewalResponse(wantedBy, nil), nil)
		if err != nil || a.WantedBy != wantedBy {
			t.Errorf("got %v, %v, want a renewal that is wanted by %q", a, err, wantedBy)
		}
	}
	if _, err := decodeResponse(renewalResponse("", &lease.LostError{Name: "job"}), nil); !errors.Is(err, lease.ErrLost) {
		t.Errorf("got %v, want ErrLost", err)
	}
	for _, want := range []error{lease.ErrUnknownOutcome, granter.ErrNotExecuted} {
		if _, err := decodeResponse(renewalResponse("", want), nil); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
