package lease

import (
	"io"
	"strconv"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/lease"
)

// grantView is the JSON form of a grant, with durations in milliseconds. Remaining is measured on the holder's
// clock.
type grantView struct {
	Name      string `json:"name"`
	Owner     string `json:"owner"`
	Token     uint64 `json:"token"`
	TTL       int64  `json:"ttl,omitzero"`
	Remaining int64  `json:"remaining,omitzero"`
}

func newGrantView(g lease.Grant) grantView {
	return grantView{g.Name, g.Owner, g.Token, g.TTL.Milliseconds(), g.Remaining().Milliseconds()}
}

func showGrant(c *cli.Invocation, g lease.Grant) error {
	v := newGrantView(g)
	return c.Show(v, func(w io.Writer) {
		text.WriteRow(w, "NAME", "OWNER", "TOKEN", "TTL", "REMAINING")
		text.WriteRow(w, v.Name, v.Owner, v.Token, g.TTL, text.FormatDuration(g.Remaining()))
	})
}

func writeRecordRow(w io.Writer, r lease.Record) {
	owner, token, data := "-", "-", "-"
	if r.Held() {
		owner, token = r.Owner, strconv.FormatUint(r.Token, 10)
	}
	if len(r.Data) > 0 {
		data = text.FormatBytes(len(r.Data))
	}
	text.WriteRow(w, r.Name, owner, token, text.DurationOrDash(r.TTL), text.DurationOrDash(r.Remaining), data)
}
