package rpc

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"pgregory.net/rapid"

	"github.com/raftlease/raftlease/internal/base/renewal"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

func drawRenewal(t *rapid.T) (renewal.Request, *pb.RenewRequest) {
	text := rapid.OneOf(rapid.StringN(0, 4, -1), rapid.String(), rapid.StringN(100, 200, -1))
	r := renewal.Request{
		Name: text.Draw(t, "name"), Owner: text.Draw(t, "owner"),
		Token: rapid.Uint64().Draw(t, "token"), TTL: time.Duration(rapid.Int64().Draw(t, "ttl")),
	}
	return r, &pb.RenewRequest{Name: r.Name, Owner: r.Owner, Token: r.Token, Ttl: durationpb.New(r.TTL)}
}

// corruptBytes returns b with a few bytes replaced, inserted or removed.
func corruptBytes(t *rapid.T, b []byte) []byte {
	b = slices.Clone(b)
	for range rapid.IntRange(1, 3).Draw(t, "edits") {
		from := rapid.IntRange(0, len(b)).Draw(t, "from")
		to := rapid.IntRange(from, min(from+2, len(b))).Draw(t, "to")
		b = slices.Replace(b, from, to, rapid.SliceOfN(rapid.Byte(), 0, 2).Draw(t, "bytes")...)
	}
	return b
}

func TestLinkRenewal_EncodesLikeProto(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r, message := drawRenewal(t)
		timeout := time.Duration(rapid.Int64Min(0).Draw(t, "timeout"))
		want, err := encodeRequest(linkRenew, timeout, message)
		if got := encodeRenewal(r, timeout); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("encoded as %x, want %x (%v)", got, want, err)
		}
		if got, gotTimeout := decodeRequest(want); !proto.Equal(got, message) || gotTimeout != timeout {
			t.Fatalf("decoded as %v with timeout %v", got, gotTimeout)
		}
	})
}

func TestLinkRenewal_DecodesLikeProto(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		_, message := drawRenewal(t)
		valid, err := proto.Marshal(message)
		if err != nil || decodeRenewal(valid) == nil {
			t.Fatalf("%x was left to proto (%v)", valid, err)
		}
		for range 50 {
			b := corruptBytes(t, valid)
			var want pb.RenewRequest
			err := proto.Unmarshal(b, &want)
			got, _ := decodeRequest(append([]byte{linkRenew, 0}, b...))
			if (got == nil) != (err != nil) || got != nil && !proto.Equal(got, &want) {
				t.Fatalf("%x decoded as %v, but by proto as %v, %v", b, got, &want, err)
			}
		}
	})
}
