package process

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/loopback"
)

// Build builds the raftlease command of this workspace, and returns the path of the program.
func Build(t testing.TB) string {
	t.Helper()
	program, err := BuildIn(t.TempDir())
	must(t, err)
	return program
}

// BuildIn is like Build, for a TestMain. It writes the program to dir.
func BuildIn(dir string) (string, error) {
	program := filepath.Join(dir, "raftlease")
	out, err := exec.Command("go", "build", "-o", program, "github.com/raftlease/raftlease/cmd/raftlease").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("build the command: %w\n%s", err, out)
	}
	return program, nil
}

// Cluster runs "raftlease node" processes. A change to a field applies to the nodes that start afterwards.
type Cluster struct {
	Program string            // the path of the raftlease command
	Dir     string            // the parent of the nodes' data directories
	Addrs   map[string]string // the address on which each node listens, by ID
	Setting string            // the value of --cluster; if it is empty, the flag is omitted
	Env     []string          // additions to the environment of all commands

	// Launch, if it is set, replaces cmd.Start.
	Launch func(id string, cmd *exec.Cmd) error
	// Nodes holds the latest process of each node, which may have exited.
	Nodes map[string]*Process

	t testing.TB
}

// NewCluster returns a cluster whose founders have these IDs and free loopback addresses. It starts no node. When the
// test ends, the nodes are killed after everything that the test sets up later has been cleaned up.
func NewCluster(t testing.TB, program string, ids ...string) *Cluster {
	t.Helper()
	c := &Cluster{t: Scope(t), Program: program, Dir: t.TempDir(), Addrs: map[string]string{}, Nodes: map[string]*Process{}}
	for _, id := range ids {
		c.Addrs[id] = loopback.Addr(t)
	}
	c.Setting = "founders:" + strings.Join(c.AddrList(), ",")
	return c
}

// AddrList returns the nodes' addresses in the order of their IDs.
func (c *Cluster) AddrList() (addrs []string) {
	for _, id := range slices.Sorted(maps.Keys(c.Addrs)) {
		addrs = append(addrs, c.Addrs[id])
	}
	return addrs
}

// DirOf returns the data directory of a node. Its name contains a space, as a user's path may.
func (c *Cluster) DirOf(id string) string { return filepath.Join(c.Dir, "node "+id) }

// Command returns a raftlease command with these arguments.
func (c *Cluster) Command(args ...string) *exec.Cmd {
	cmd := exec.Command(c.Program, args...)
	cmd.Env = append(os.Environ(), c.Env...)
	return cmd
}

// NodeCommand returns the command that runs a node. The given flags override the default ones.
func (c *Cluster) NodeCommand(id string, flags ...string) *exec.Cmd {
	args := []string{"node", "--id", id, "--dir", c.DirOf(id), "--listen", c.Addrs[id]}
	if c.Setting != "" {
		args = append(args, "--cluster", c.Setting)
	}
	return c.Command(append(args, flags...)...)
}

// Start starts or restarts a node, and does not wait until it is ready. A new ID gets a free address.
func (c *Cluster) Start(id string, flags ...string) *Process {
	c.t.Helper()
	if c.Addrs[id] == "" {
		c.Addrs[id] = loopback.Addr(c.t)
	}
	var o Options
	if c.Launch != nil {
		o.Launch = func(cmd *exec.Cmd) error { return c.Launch(id, cmd) }
	}
	c.Nodes[id] = o.Start(c.t, c.NodeCommand(id, flags...))
	return c.Nodes[id]
}

// Stop shuts running nodes down gracefully, all at once, and checks that each exits with code 0.
func (c *Cluster) Stop(ids ...string) {
	c.t.Helper()
	for _, id := range ids {
		c.Nodes[id].Signal(syscall.SIGTERM)
	}
	for _, id := range ids {
		c.Nodes[id].WantExit(0)
	}
}

// Kill kills running nodes, all at once, and waits for them to exit.
func (c *Cluster) Kill(ids ...string) {
	c.t.Helper()
	for _, id := range ids {
		c.Nodes[id].Signal(os.Kill)
	}
	for _, id := range ids {
		c.Nodes[id].Wait()
	}
}

// Wipe deletes the data directory of a node that is not running.
func (c *Cluster) Wipe(id string) {
	c.t.Helper()
	must(c.t, os.RemoveAll(c.DirOf(id)))
}
