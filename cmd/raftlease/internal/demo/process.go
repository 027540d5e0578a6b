package demo

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// Command is the name of the hidden subcommand that calls [Child].
const Command = "demo-node"

// process is the director's handle of a child.
type process struct {
	node   string
	group  *workerGroup
	cmd    *exec.Cmd
	stdin  *json.Encoder
	log    strings.Builder // may be read only after the child has exited
	killed bool            // the demo killed it on purpose
	state  report          // the last reportState of its node

	refused    bool // the director has handled its reportRefused
	exited     bool // the director has handled its reportExited
	rolledBack bool // it started from a backup of its data directory
}

// childReport is a report together with its sender.
type childReport struct {
	sender *process
	report
}

// launch starts a child in group g. listener is nil unless the child inherits one. The child's reports go to the
// director, followed by a reportExited.
func (d *director) launch(g *workerGroup, p childConfig, listener *os.File) error {
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	c := &process{node: p.ID, group: g, cmd: exec.Command(exe, Command)}
	c.cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "RAFTLEASE_") // these variables would set flags
	})
	c.cmd.SysProcAttr = cmp.Or(d.processAttributes, defaultAttributes)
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
	d.outputReaders.Go(func() {
		decoder := json.NewDecoder(out)
		for r := (report{}); decoder.Decode(&r) == nil; r = (report{}) {
			d.reports <- childReport{c, r}
		}
		c.kill() // it has exited, or its output is invalid
		d.reports <- childReport{c, report{Kind: reportExited, Why: fmt.Sprint(c.cmd.Wait())}}
	})
	c.stdin = json.NewEncoder(in)
	d.processes = append(d.processes, c)
	g.members[p.ID] = c
	return c.stdin.Encode(p)
}

// send sends a command to the child. It does not block even if the child is frozen, because the pipe's buffer is large
// enough for all commands.
func (c *process) send(o childCommand) { _ = c.stdin.Encode(o) } // an exit is reported separately

// kill ends the child as a crash would, even if it is frozen.
func (c *process) kill() { _ = c.cmd.Process.Kill() } // fails only if it has exited
