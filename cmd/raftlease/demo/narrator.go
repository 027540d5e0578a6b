package demo

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"
)

// line is one thing that happened.
type line struct {
	Time  float64 `json:"time"` // in seconds since the start
	Act   int     `json:"act"`
	Event string  `json:"event"`
	Node  string  `json:"node,omitempty"`
	Token uint64  `json:"token,omitempty"`
	Ticks int     `json:"ticks,omitempty"`
	Text  string  `json:"text"`
	Page  string  `json:"page,omitempty"` // of the opening: where to see it live

	Checks []check `json:"checks,omitempty"` // of the verdict
	Held   *bool   `json:"held,omitempty"`
}

// narrator tells what happens, to people or as JSON lines.
type narrator struct {
	out   io.Writer
	json  bool
	color bool
	start time.Duration
	act   int
	err   error // of the first write that did not work

	ticks line // accepted and not told yet
}

// Colours of a terminal.
const (
	bold   = "1"
	dim    = "2"
	red    = "31"
	green  = "32"
	yellow = "33"
)

var (
	colours = map[string]string{"a": "1;36", "b": "1;35", "c": "1;34"}
	accents = map[string]string{
		"killed": red, "frozen": red, "cut": red, "thawed": green, "healed": green, "started": green,
		"held": bold, "refused": yellow, "ended": yellow, "ticks": dim, "state": dim,
	}
)

func (n *narrator) paint(text, color string) string {
	if !n.color || color == "" {
		return text
	}
	return "\x1b[" + color + "m" + text + "\x1b[0m"
}

// tell shows l as JSON, or as text for people.
func (n *narrator) tell(l line, text string) {
	if n.json {
		l.Time, l.Act = float64((now()-n.start).Milliseconds())/1000, n.act
		b, err := json.Marshal(l)
		if err != nil {
			panic("demo: " + err.Error()) // a line has nothing that JSON has not
		}
		text = string(b)
	}
	if _, err := fmt.Fprintln(n.out, text); err != nil && n.err == nil {
		n.err = err
	}
}

// opening says what will be shown.
func (n *narrator) opening(dir, page string) {
	see := ""
	if page != "" {
		see = "Status page: " + n.paint(page, bold) + "\n"
	}
	n.tell(line{Event: "opening", Page: page, Text: fmt.Sprintf("three nodes on loopback, TTL %v, data in %s", ttl, dir)},
		n.paint("raftlease demo", bold)+
			fmt.Sprintf("\nNodes a, b and c are separate processes that compete for one lease with a TTL of %v.\n", ttl)+
			fmt.Sprintf("The holder runs a job that writes to a shared resource every %v, with its fencing token.\n", tick)+see+
			n.paint("Data is in "+dir+" and is deleted on exit. Press Ctrl-C to stop.", dim)+"\n\n"+
			n.paint("    time  node             token  event", dim))
}

// heading begins an act.
func (n *narrator) heading(act int, title, why string) {
	n.flush()
	n.act = act
	n.tell(line{Event: "act", Text: title},
		n.paint(fmt.Sprintf("\n%d. %s", act, title), bold)+"\n"+n.paint("   "+why, dim))
}

// say tells one thing. node and token may be missing.
func (n *narrator) say(event, node string, token uint64, format string, args ...any) {
	n.flush()
	n.happened(line{Event: event, Node: node, Token: token, Text: fmt.Sprintf(format, args...)})
}

func (n *narrator) happened(l line) {
	token := ""
	if l.Token != 0 {
		token = fmt.Sprint(l.Token)
	}
	n.tell(l, fmt.Sprintf("%s  %s  %16s  %s", n.paint(fmt.Sprintf("%8.3f", (now()-n.start).Seconds()), dim),
		n.paint(fmt.Sprintf("%4s", l.Node), colours[l.Node]), token, n.paint(l.Text, accents[l.Event])))
}

// ticked counts a tick, to be told with the next thing that happens.
func (n *narrator) ticked(node string, token uint64) {
	if n.ticks.Node != node || n.ticks.Token != token {
		n.flush()
	}
	n.ticks = line{Event: "ticks", Node: node, Token: token, Ticks: n.ticks.Ticks + 1}
}

// flush tells the ticks that were counted.
func (n *narrator) flush() {
	l := n.ticks
	n.ticks = line{}
	switch l.Ticks {
	case 0:
		return
	case 1:
		l.Text = "wrote to the resource once"
	default:
		l.Text = fmt.Sprintf("wrote to the resource %d times", l.Ticks)
	}
	n.happened(l)
}

// verdict shows the checks.
func (n *narrator) verdict(checks []check) {
	n.flush()
	held := len(broken(checks)) == 0
	text, color := "All checks passed.", green
	if !held {
		text, color = "A GUARANTEE WAS VIOLATED.", red
	}
	width := 0
	for _, c := range checks {
		width = max(width, len(c.What))
	}
	var all strings.Builder
	all.WriteString(n.paint("\nChecks", bold) + n.paint(" (docs/DESIGN.md defines the numbered guarantees)", dim) + "\n")
	for _, c := range checks {
		mark := n.paint("PASS", "1;"+green)
		if !c.Held {
			mark = n.paint("FAIL", "1;"+red)
		}
		fmt.Fprintf(&all, "  %s  %-3s  %-*s  %s\n", mark, c.Promise, width, c.What, n.paint(c.Evidence, dim))
	}
	n.tell(line{Event: "verdict", Checks: checks, Held: &held, Text: text}, all.String()+"\n"+n.paint(text, "1;"+color))
}
