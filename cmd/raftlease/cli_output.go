package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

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
	text, err := marshalJSON(v)
	var indented bytes.Buffer
	if err == nil {
		err = json.Indent(&indented, escapeUnprintable(text), "", "  ")
	}
	if err == nil {
		_, err = fmt.Fprintln(c.out, indented.String())
	}
	return err
}

// marshalJSON encodes v as JSON. A protobuf message is encoded as in the HTTP API.
func marshalJSON(v any) ([]byte, error) {
	if m, ok := v.(proto.Message); ok {
		return rpc.MarshalJSON(m)
	}
	return json.Marshal(v)
}

// escapeUnprintable replaces the unprintable characters in a JSON text with \u escapes. encoding/json leaves some
// characters unescaped that a terminal acts on, such as C1 controls and text direction overrides.
func escapeUnprintable(text []byte) []byte {
	escaped := make([]byte, 0, len(text))
	for _, r := range string(text) {
		if r < 0x7f || unicode.IsGraphic(r) {
			escaped = utf8.AppendRune(escaped, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		}
	}
	return escaped
}

// writeRow writes one row of a table, with tabs between the cells.
func writeRow(w io.Writer, cells ...any) {
	for i, cell := range cells {
		if i > 0 {
			fmt.Fprint(w, "\t")
		}
		fmt.Fprint(w, cell)
	}
	fmt.Fprintln(w)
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
		writeRow(w, "NAME", "OWNER", "TOKEN", "TTL", "REMAINING")
		writeRow(w, v.Name, v.Owner, v.Token, g.TTL, formatDuration(g.Remaining()))
	})
}

func writeRecordRow(w io.Writer, r lease.Record) {
	owner, token, data := "-", "-", "-"
	if r.Held() {
		owner, token = r.Owner, strconv.FormatUint(r.Token, 10)
	}
	if len(r.Data) > 0 {
		data = formatBytes(len(r.Data))
	}
	writeRow(w, r.Name, owner, token, durationOrDash(r.TTL), durationOrDash(r.Remaining), data)
}

func durationOrDash(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return formatDuration(d)
}

// formatDuration rounds d to about three digits.
func formatDuration(d time.Duration) string {
	switch {
	case d >= 100*time.Second:
		d = d.Round(time.Second)
	case d >= time.Second:
		d = d.Round(10 * time.Millisecond)
	case d >= time.Millisecond:
		d = d.Round(100 * time.Microsecond)
	}
	return d.String()
}

func formatBytes(n int) string { return plural(n, "byte") }

// plural returns n with a regular noun, such as "1 lease" or "2 leases".
func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// escapeLine returns untrusted text as one line, with terminal control characters escaped.
func escapeLine(text string) string {
	q := strconv.Quote(text)
	return strings.ReplaceAll(q[1:len(q)-1], `\"`, `"`)
}
