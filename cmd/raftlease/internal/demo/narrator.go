package demo

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
)

// outputEvent is one line of the demo's output.
type outputEvent struct {
	Time  float64 `json:"time"` // in seconds since the start
	Act   int     `json:"act"`
	Event string  `json:"event"`
	Node  string  `json:"node,omitempty"`
	Token uint64  `json:"token,omitempty"`
	Ticks int     `json:"ticks,omitempty"`
	Text  string  `json:"text"`
	Page  string  `json:"page,omitempty"` // in the opening event: the URL of the status page

	Checks []checkResult `json:"checks,omitempty"` // in the verdict event
	Held   *bool         `json:"held,omitempty"`
}

// narrator prints the demo's events, as text or as JSON lines.
type narrator struct {
	out      io.Writer
	json     bool
	color    bool
	columns  int // the terminal's width, or math.MaxInt for a pipe
	start    time.Duration
	scenario int
	err      error // the first write error

	pendingWrites outputEvent // accepted writes that have not been printed yet
}

// ANSI color codes.
const (
	bold   = "1"
	dim    = "2"
	red    = "31"
	green  = "32"
	yellow = "33"
)

var (
	nodeColors  = map[string]string{"a": "1;36", "b": "1;35", "c": "1;34"}
	eventColors = map[string]string{
		"killed": red, "frozen": red, "cut": red, "restored": red, "thawed": green, "healed": green, "started": green,
		"held": bold, "overlap": bold, "kept": bold, "refused": yellow, "ended": yellow, "ticks": dim, "state": dim,
	}
)

func (n *narrator) colorize(text, color string) string {
	if !n.color || color == "" {
		return text
	}
	return "\x1b[" + color + "m" + text + "\x1b[0m"
}

// wrap breaks s between words to fit the terminal. s starts in the column indent, and so do its further lines.
func (n *narrator) wrap(indent int, s string) string {
	const minWidth = 20 // below this, a line would have one word
	return strings.Join(text.WrapLine("", s, "", max(n.columns-indent, minWidth)), "\n"+strings.Repeat(" ", indent))
}

// wrapSentences gives each sentence a line if all fit, and otherwise wraps them as one paragraph.
func (n *narrator) wrapSentences(indent int, sentences ...string) string {
	if slices.ContainsFunc(sentences, func(s string) bool { return indent+len(s) > n.columns }) {
		return n.wrap(indent, strings.Join(sentences, " "))
	}
	return strings.Join(sentences, "\n"+strings.Repeat(" ", indent))
}

// printLine prints the event l if the output is JSON, and prints text otherwise.
func (n *narrator) printLine(l outputEvent, text string) {
	if n.json {
		l.Time, l.Act = float64((now()-n.start).Milliseconds())/1000, n.scenario
		b, err := json.Marshal(l)
		if err != nil {
			panic("demo: " + err.Error()) // unreachable: every field can be encoded
		}
		text = string(b)
	}
	if _, err := fmt.Fprintln(n.out, text); err != nil && n.err == nil {
		n.err = err
	}
}

// printOpening introduces the demo.
func (n *narrator) printOpening(dir, page string) {
	pageLine := ""
	if page != "" {
		pageLine = "Status page: " + n.colorize(page, bold) + "\n"
	}
	introduction := n.wrapSentences(0,
		fmt.Sprintf("Nodes a, b and c are separate processes that compete for one lease with a TTL of %v.", ttl),
		fmt.Sprintf("The holder runs a job that writes to a shared resource every %v, with its fencing token.", writeInterval))
	n.printLine(outputEvent{Event: "opening", Page: page, Text: fmt.Sprintf("three nodes on loopback, TTL %v, data in %s", ttl, dir)},
		n.colorize("raftlease demo", bold)+"\n"+introduction+"\n"+pageLine+
			n.colorize(n.wrap(0, "Data is in "+dir+" and is deleted on exit. Press Ctrl-C to stop."), dim)+"\n\n"+
			n.colorize("    time  node             token  event", dim))
}

// printHeading prints the title of a new scenario, and the lines that explain it.
func (n *narrator) printHeading(scenario int, title string, why ...string) {
	n.flushWriteCount()
	n.scenario = scenario
	n.printLine(outputEvent{Event: "act", Text: title},
		n.colorize(fmt.Sprintf("\n%d. %s", scenario, n.wrap(3, title)), bold)+"\n"+n.colorize("   "+n.wrapSentences(3, why...), dim))
}

// announce prints one event. node may be empty, and token may be zero.
func (n *narrator) announce(event, node string, token uint64, format string, args ...any) {
	if !slices.Contains(sqlWorkerIDs, node) { // the count of the cluster's writes would interrupt the events on SQL
		n.flushWriteCount()
	}
	n.printEvent(outputEvent{Event: event, Node: node, Token: token, Text: fmt.Sprintf(format, args...)})
}

func (n *narrator) printEvent(l outputEvent) {
	const textColumn = 34 // after the time, the node and the token
	token := ""
	if l.Token != 0 {
		token = fmt.Sprint(l.Token)
	}
	n.printLine(l, fmt.Sprintf("%s  %s  %16s  %s", n.colorize(fmt.Sprintf("%8.3f", (now()-n.start).Seconds()), dim),
		n.colorize(fmt.Sprintf("%4s", l.Node), nodeColors[l.Node]), token, n.colorize(n.wrap(textColumn, l.Text), eventColors[l.Event])))
}

// countWrite counts an accepted write. The count is printed before the cluster's next event.
func (n *narrator) countWrite(node string, token uint64) {
	if n.pendingWrites.Node != node || n.pendingWrites.Token != token {
		n.flushWriteCount()
	}
	n.pendingWrites = outputEvent{Event: "ticks", Node: node, Token: token, Ticks: n.pendingWrites.Ticks + 1}
}

// flushWriteCount prints the number of writes that countWrite has counted.
func (n *narrator) flushWriteCount() {
	l := n.pendingWrites
	n.pendingWrites = outputEvent{}
	switch l.Ticks {
	case 0:
		return
	case 1:
		l.Text = "wrote to the resource once"
	default:
		l.Text = fmt.Sprintf("wrote to the resource %d times", l.Ticks)
	}
	n.printEvent(l)
}

// printChecks prints the results of the checks.
func (n *narrator) printChecks(checks []checkResult) {
	n.flushWriteCount()
	passed := len(failedChecks(checks)) == 0
	text, color := "All checks passed.", green
	if !passed {
		text, color = "A GUARANTEE WAS VIOLATED.", red
	}
	nameWidth, width := 0, 0
	for _, c := range checks {
		nameWidth, width = max(nameWidth, len(c.Guarantee)), max(width, len(c.Description))
	}
	indent := len("  PASS  ") + nameWidth + 2
	evidenceBelow := slices.ContainsFunc(checks, func(c checkResult) bool { return indent+width+2+len(c.Evidence) > n.columns })
	var all strings.Builder
	all.WriteString(n.colorize("\nChecks", bold) + n.colorize(" (docs/design/overview.md defines the numbered guarantees)", dim) + "\n")
	for _, c := range checks {
		mark := n.colorize("PASS", "1;"+green)
		if !c.Passed {
			mark = n.colorize("FAIL", "1;"+red)
		}
		fmt.Fprintf(&all, "  %s  %-*s  ", mark, nameWidth, c.Guarantee)
		if evidenceBelow {
			fmt.Fprintf(&all, "%s\n%*s%s\n", n.wrap(indent, c.Description), indent+2, "", n.colorize(n.wrap(indent+2, c.Evidence), dim))
		} else {
			fmt.Fprintf(&all, "%-*s  %s\n", width, c.Description, n.colorize(c.Evidence, dim))
		}
	}
	n.printLine(outputEvent{Event: "verdict", Checks: checks, Held: &passed, Text: text}, all.String()+"\n"+n.colorize(text, "1;"+color))
}
