package manual_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/kit/poll"
	"github.com/raftlease/raftlease/test/kit/process"
)

const (
	operationsDir = "../../../../docs/operations/"
	unitPath      = "/etc/systemd/system/raftlease.service"
)

var (
	// stepBlock matches the commands of a procedure. They need an operator's hosts, so TestDocuments_CommandsWork does
	// not run them; package procedures does. In a block of text, they follow a prompt.
	stepBlock   = regexp.MustCompile("(?ms)^ *```(bash|text)\n(.*?)^ *```$")
	nextHeading = regexp.MustCompile(`(?m)^##+ `)
	unitFlag    = regexp.MustCompile(`--(cluster|log-store) \S+`)

	founders = []string{"host-1", "host-2", "host-3"}
)

// stepsIn returns the commands of each block in text, one per line.
func stepsIn(text string) (blocks []string) {
	for _, m := range stepBlock.FindAllStringSubmatch(text, -1) {
		var commands []string
		for line := range strings.Lines(strings.ReplaceAll(m[2], "\\\n", "")) {
			if command, hasPrompt := strings.CutPrefix(strings.TrimSpace(line), "$ "); hasPrompt || m[1] == "bash" {
				commands = append(commands, command)
			}
		}
		blocks = append(blocks, strings.Join(commands, "\n"))
	}
	return blocks
}

// readSection returns the text from a heading of a page in docs/operations to the next heading.
func readSection(t testing.TB, page, heading string) string {
	t.Helper()
	_, text, found := strings.Cut(readDocuments(t)[operationsDir+page], "# "+heading+"\n")
	if !found {
		t.Fatalf("%s has no heading %q", page, heading)
	}
	return nextHeading.Split(text, 2)[0]
}

// readSteps returns the blocks of commands of a procedure. It requires their number, so that no test misses a new step.
func readSteps(t testing.TB, page, heading string, want int) []string {
	t.Helper()
	blocks := stepsIn(readSection(t, page, heading))
	if len(blocks) != want {
		t.Fatalf("%s has %d blocks of commands under %q, want %d", page, len(blocks), heading, want)
	}
	return blocks
}

// operator follows the pages in docs/operations on a cluster of processes, each of which stands for a host.
type operator struct {
	*process.Cluster
	t *testing.T
}

// newOperator returns hosts that have the shipped unit. It starts no node.
func newOperator(t *testing.T, hosts ...string) operator {
	t.Helper()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	o := operator{process.NewCluster(t, program, hosts...), t}
	o.Env = []string{clitest.RunMainVariable + "=1"}
	unit, err := os.ReadFile("../../../../deploy/systemd/raftlease.service")
	for _, host := range hosts {
		err = errors.Join(err, os.WriteFile(o.unitOf(host), unit, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func (o operator) unitOf(host string) string { return filepath.Join(o.Dir, host+".service") }

// start starts the node of a host with the cluster and the log store that its unit names.
func (o operator) start(host string) {
	o.t.Helper()
	unit, err := os.ReadFile(o.unitOf(host))
	if err != nil {
		o.t.Fatal(err)
	}
	flags := strings.Join(unitFlag.FindAllString(execStartPattern.FindString(string(unit)), -1), " ")
	for name, addr := range o.Addrs {
		flags = strings.ReplaceAll(flags, name+":7400", addr)
	}
	o.Start(host, strings.Fields(flags)...)
}

// supervise starts nodes, and restarts those that exit, until the log of each has the text want.
func (o operator) supervise(want string, hosts ...string) {
	o.t.Helper()
	for _, host := range hosts {
		o.start(host)
	}
	o.awaitLog(want, hosts...)
}

func (o operator) awaitLog(want string, hosts ...string) {
	o.t.Helper()
	for _, host := range hosts {
		poll.Every(50*time.Millisecond, 3*time.Minute)(o.t, host+" logs "+want, func() bool {
			if o.Nodes[host].Exited() {
				o.start(host)
			}
			return strings.Contains(o.Nodes[host].Log(), want)
		})
	}
}

// run runs a block of commands as on a host, and returns its output. It stands in for systemctl.
func (o operator) run(host, block string) string {
	o.t.Helper()
	before, rest, callsSystemctl := strings.Cut(block, "systemctl ")
	out, err := o.shell(host, before)
	if err != nil {
		o.t.Fatalf("%s: %v\n%s", before, err, out)
	}
	if callsSystemctl {
		args, after, _ := strings.Cut(rest, "\n")
		o.systemctl(host, args)
		out += o.run(host, after)
	}
	return out
}

// repeat runs commands until they succeed and print want.
func (o operator) repeat(host, commands, want string) {
	o.t.Helper()
	poll.Every(200*time.Millisecond, 3*time.Minute)(o.t, commands+" prints "+want, func() bool {
		out, err := o.shell(host, commands)
		return err == nil && strings.Contains(out, want)
	})
}

func (o operator) shell(host, commands string) (string, error) {
	// The pages ask for the longest TTL in use as --wait.
	values := strings.NewReplacer("/var/lib/raftlease", `"$1"`, unitPath, `"$2"`, "--wait 1m", "--wait "+cursorTTL.String())
	cmd := exec.Command("bash", "-ec", `raftlease() { "$0" "$@"; }; `+values.Replace(commands), o.Program, o.DirOf(host), o.unitOf(host))
	cmd.Dir, cmd.Env = o.Dir, append(o.Command().Env, "RAFTLEASE_ADDR="+o.Addrs[host], "RAFTLEASE_TIMEOUT=2m")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (o operator) systemctl(host, args string) {
	o.t.Helper()
	switch args {
	case "stop raftlease", "disable --now raftlease":
		if node := o.Nodes[host]; node != nil && !node.Exited() {
			o.Stop(host)
		}
	case "start --no-block raftlease":
		o.start(host)
	case "start raftlease":
		o.supervise("node is ready", host)
	case "restart raftlease":
		o.Stop(host)
		o.supervise("node is ready", host)
	case "daemon-reload": // start reads the unit each time
	default:
		o.t.Fatalf("no stand-in for systemctl %s", args)
	}
}

const cursorTTL = 15 * time.Second

// storeCursor replaces the data of a lease through a host. It returns the record from before, and the token of the write.
func (o operator) storeCursor(host, data string) (before lease.Record, token uint64) {
	o.t.Helper()
	c, err := client.Dial(o.Addrs[host])
	if err != nil {
		o.t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(o.t.Context(), 2*time.Minute)
	defer cancel()
	before, err = c.Get(ctx, "cursor")
	if err != nil && !errors.Is(err, lease.ErrNotFound) {
		o.t.Fatal(err)
	}
	clitest.WaitUntil(o.t, "the cursor is stored", func() bool {
		g, err := c.Acquire(ctx, "cursor", "owner", cursorTTL)
		token = g.Token
		return err == nil && c.Put(ctx, g, []byte(data)) == nil
	})
	return before, token
}

// wantCursor checks that the cluster has the data, and grants with a token above oldToken.
func (o operator) wantCursor(host, data string, oldToken uint64) {
	o.t.Helper()
	if r, token := o.storeCursor(host, data); string(r.Data) != data || token <= oldToken {
		o.t.Errorf("got the data %q and token %d, want %q and a token above %d", r.Data, token, data, oldToken)
	}
}

// empty follows "Emptying a data directory" on each host.
func (o operator) empty(hosts ...string) {
	o.t.Helper()
	for _, host := range hosts {
		o.run(host, readSteps(o.t, "deployment.md", "Emptying a data directory", 1)[0])
	}
}
