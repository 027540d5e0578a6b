package demo

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// Command is the name of the hidden subcommand that calls [Child].
const Command = "demo-node"

// process is a child.
type process struct {
	node   string
	group  *group
	cmd    *exec.Cmd
	stdin  *json.Encoder
	log    strings.Builder // may be read when it has exited
	killed bool            // by the demo
	state  report          // the last of its node
}

// spoken is a report with who said it.
type spoken struct {
	by *process
	report
}

// launch starts a child of a group, with a listener if its part is a node. All its
// reports go to the director, and a reportExited behind them.
func (d *director) launch(g *group, p part, listener *os.File) error {
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	c := &process{node: p.ID, group: g, cmd: exec.Command(exe, Command)}
	c.cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "RAFTLEASE_") // it would set flags
	})
	c.cmd.SysProcAttr = d.attributes
	c.cmd.Stderr = &c.log
	if listener != nil {
		c.cmd.ExtraFiles = []*os.File{listener}
	}
	in, err := c.cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := c.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := c.cmd.Start(); err != nil {
		return fmt.Errorf("start node %s: %w", p.ID, err)
	}
	d.running.Go(func() {
		said := json.NewDecoder(out)
		for r := (report{}); said.Decode(&r) == nil; r = (report{}) {
			d.reports <- spoken{c, r}
		}
		c.kill() // it has exited, or talks nonsense
		d.reports <- spoken{c, report{Kind: reportExited, Why: fmt.Sprint(c.cmd.Wait())}}
	})
	c.stdin = json.NewEncoder(in)
	d.processes = append(d.processes, c)
	g.members[p.ID] = c
	return c.stdin.Encode(p)
}

// order tells the child something. A pipe has room for all that is told to a frozen
// one.
func (c *process) order(o order) { _ = c.stdin.Encode(o) } // that it has exited is reported

// kill ends the child as a crash would, frozen or not.
func (c *process) kill() { _ = c.cmd.Process.Kill() } // it has exited otherwise
