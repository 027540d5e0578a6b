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

// show writes one document: v as JSON, or the text of table for people.
func (c *cli) show(v any, table func(w io.Writer)) error {
	c.shown = true
	if c.output != "json" {
		tab := tabwriter.NewWriter(c.out, 0, 0, 2, ' ', 0)
		table(tab)
		return tab.Flush()
	}
	text, err := jsonOf(v)
	var indented bytes.Buffer
	if err == nil {
		err = json.Indent(&indented, escapeUnprintable(text), "", "  ")
	}
	if err == nil {
		_, err = fmt.Fprintln(c.out, indented.String())
	}
	return err
}

// jsonOf is v as JSON. A message is the same as over HTTP.
func jsonOf(v any) ([]byte, error) {
	if m, ok := v.(proto.Message); ok {
		return rpc.MarshalJSON(m)
	}
	return json.Marshal(v)
}

// escapeUnprintable returns an equivalent JSON text without the characters that encoding/json keeps
// although a terminal acts on them, such as the C1 controls and those that reverse the text direction.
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

// row writes the cells of a line of a table.
func row(w io.Writer, cells ...any) {
	for i, cell := range cells {
		if i > 0 {
			fmt.Fprint(w, "\t")
		}
		fmt.Fprint(w, cell)
	}
	fmt.Fprintln(w)
}

// grantView is a grant as it is shown, with durations in milliseconds. Remaining is
// the holder's count.
type grantView struct {
	Name      string `json:"name"`
	Owner     string `json:"owner"`
	Token     uint64 `json:"token"`
	TTL       int64  `json:"ttl,omitzero"`
	Remaining int64  `json:"remaining,omitzero"`
}

func viewGrant(g lease.Grant) grantView {
	return grantView{g.Name, g.Owner, g.Token, g.TTL.Milliseconds(), g.Remaining().Milliseconds()}
}

func (c *cli) showGrant(g lease.Grant) error {
	v := viewGrant(g)
	return c.show(v, func(w io.Writer) {
		row(w, "NAME", "OWNER", "TOKEN", "TTL", "REMAINING")
		row(w, v.Name, v.Owner, v.Token, g.TTL, short(g.Remaining()))
	})
}

func rowOfRecord(w io.Writer, r lease.Record) {
	owner, token, data := "-", "-", "-"
	if r.Held() {
		owner, token = r.Owner, strconv.FormatUint(r.Token, 10)
	}
	if len(r.Data) > 0 {
		data = size(len(r.Data))
	}
	row(w, r.Name, owner, token, orDash(r.TTL), orDash(r.Remaining), data)
}

func orDash(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return short(d)
}

// short is d, rounded for people.
func short(d time.Duration) string {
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

func size(n int) string { return plural(n, "byte") }

// plural returns n with a regular noun, such as "1 lease" or "2 leases".
func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// line is untrusted text on one line, without the characters that control a
// terminal.
func line(text string) string {
	q := strconv.Quote(text)
	return strings.ReplaceAll(q[1:len(q)-1], `\"`, `"`)
}
