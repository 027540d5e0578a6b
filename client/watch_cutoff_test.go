package client

import (
	"io"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/network/rpc"
	"github.com/raftlease/raftlease/internal/network/wire"
	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// The watch resumes without a pause after a cut-off, so a stream that fails at once must not pass for one.
func TestIsCutOff(t *testing.T) {
	const unavailable = pb.ErrorCode_ERROR_CODE_UNAVAILABLE
	for name, c := range map[string]struct {
		err    error
		lasted time.Duration
		want   bool
	}{
		"the reason":          {rpc.Refusal(unavailable, rpc.NoLeader, ""), time.Second, true},
		"an earlier version":  {rpc.Refusal(unavailable, "", ""), 4 * time.Second, true},
		"a refusal at once":   {rpc.Refusal(unavailable, "", ""), time.Millisecond, false},
		"a limit":             {rpc.Error(wire.Detail(&lease.FullError{}), ""), time.Minute, false},
		"a stopping member":   {rpc.Error(wire.Detail(lease.ErrClosed), ""), time.Minute, false},
		"a broken connection": {io.ErrUnexpectedEOF, time.Minute, false},
	} {
		if got := isCutOff(c.err, c.lasted); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
