package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"strings"
	"text/tabwriter"

	"golang.org/x/term"
	"google.golang.org/protobuf/proto"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
)

// show prints the result of a command: v as JSON with -o json, and otherwise the text that table writes.
func (c *cli) show(v any, table func(w io.Writer)) error {
	c.resultPrinted = true
	if c.output != "json" {
		tab := tabwriter.NewWriter(c.out, 0, 0, 2, ' ', 0)
		table(tab)
		return tab.Flush()
	}
	encoded, err := marshalJSON(v)
	var indented bytes.Buffer
	if err == nil {
		err = json.Indent(&indented, text.EscapeJSON(encoded), "", "  ")
	}
	if err == nil {
		_, err = fmt.Fprintln(c.out, indented.String())
	}
	return err
}

// showWrapped is like show. On a terminal, it also wraps the text to the terminal's width. A pipe gets one line per row.
func (c *cli) showWrapped(v any, table func(w io.Writer)) error {
	width := terminalColumns(c.out)
	if width == math.MaxInt {
		return c.show(v, table)
	}
	return c.show(v, func(w io.Writer) {
		var rows strings.Builder
		table(&rows)
		fmt.Fprintln(w, strings.Join(text.WrapToWidth(rows.String(), width), "\n"))
	})
}

// terminalColumns returns the width of the terminal w, or math.MaxInt if w is no terminal.
func terminalColumns(w io.Writer) int {
	if screen, ok := w.(*os.File); ok {
		if width, _, err := term.GetSize(int(screen.Fd())); err == nil && width > 0 {
			return width
		}
	}
	return math.MaxInt
}

// marshalJSON encodes v as JSON. A protobuf message is encoded as in the HTTP API.
func marshalJSON(v any) ([]byte, error) {
	if m, ok := v.(proto.Message); ok {
		return rpc.MarshalJSON(m)
	}
	return json.Marshal(v)
}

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

func (c *cli) showGrant(g lease.Grant) error {
	v := newGrantView(g)
	return c.show(v, func(w io.Writer) {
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
