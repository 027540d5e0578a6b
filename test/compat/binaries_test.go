package compat

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/loopback"
)

var binariesDir = flag.String("binaries", "", "directory with the command of each release, named by its commit, and this build as \"current\"; NAME-replica is testdata/replica")

// processCluster is a cluster of three node processes.
type processCluster struct {
	t       *testing.T
	dir     string
	addrs   []string
	running [3]*exec.Cmd
	client  *client.Client
}

func newProcessCluster(t *testing.T) *processCluster {
	if *binariesDir == "" {
		t.Skip("needs the released binaries: run tools/check-compat")
	}
	p := &processCluster{t: t, dir: t.TempDir(), addrs: []string{loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)}}
	t.Cleanup(func() {
		for i := range p.running {
			p.stop(i, syscall.SIGKILL)
			if t.Failed() {
				t.Logf("log of node %d:\n%s", i, p.readLog(i))
			}
		}
	})
	var err error
	p.client, err = client.Dial(p.addrs...)
	must(t, err)
	t.Cleanup(func() { p.client.Close() })
	return p
}

func nodeID(i int) string { return string(rune('a' + i)) }

func (p *processCluster) readLog(i int) string {
	b, _ := os.ReadFile(filepath.Join(p.dir, nodeID(i)+".log"))
	return string(b)
}

// command returns a command that runs the binary of the given version. Its standard error goes to the file name.log,
// which is truncated first.
func (p *processCluster) command(version, name string, args ...string) *exec.Cmd {
	log, err := os.Create(filepath.Join(p.dir, name+".log"))
	must(p.t, err)
	p.t.Cleanup(func() { log.Close() })
	cmd := exec.Command(filepath.Join(*binariesDir, version), args...)
	cmd.Stderr = log
	return cmd
}

func (p *processCluster) nodeCommand(i int, version string, args ...string) *exec.Cmd {
	return p.command(version, nodeID(i), append([]string{"node", "--id", nodeID(i), "--dir", filepath.Join(p.dir, nodeID(i)), "--listen", p.addrs[i]}, args...)...)
}

func (p *processCluster) start(i int, version string, args ...string) {
	p.running[i] = p.nodeCommand(i, version, args...)
	must(p.t, p.running[i].Start())
}

func (p *processCluster) stop(i int, s syscall.Signal) {
	if cmd := p.running[i]; cmd != nil {
		_ = cmd.Process.Signal(s)
		if err := cmd.Wait(); err != nil && s != syscall.SIGKILL {
			p.t.Errorf("stop node %d: %v\n%s", i, err, p.readLog(i))
		}
		p.running[i] = nil
	}
}

func (p *processCluster) awaitReady(nodes ...int) {
	p.t.Helper()
	for _, i := range nodes {
		eventually(p.t, "node "+nodeID(i)+" is ready", func() bool { return strings.Contains(p.readLog(i), "node is ready") })
	}
}

// runClient runs a client command of one version, and returns its output.
func (p *processCluster) runClient(version string, args ...string) string {
	p.t.Helper()
	out, err := exec.Command(filepath.Join(*binariesDir, version), append(args, "--addr", strings.Join(p.addrs, ","), "--timeout", "1m")...).CombinedOutput()
	if err != nil {
		p.t.Fatalf("%s %v: %v\n%s", version, args, err, out)
	}
	return string(out)
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// holders runs three goroutines that each keep renewing a lease. The test fails if a lease is lost.
type holders struct {
	t        *testing.T
	renewals [3]atomic.Int64
}

const holderTTL = 30 * time.Second

func startHolders(t *testing.T, c *client.Client) *holders {
	h := &holders{t: t}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		wg.Wait()
	})
	for i := range h.renewals {
		g, err := c.Acquire(testContext(t), fmt.Sprint("held/", i), "holder", holderTTL)
		must(t, err)
		wg.Go(func() {
			for ; ; time.Sleep(100 * time.Millisecond) {
				next, err := c.Renew(ctx, g, holderTTL)
				if ctx.Err() != nil {
					return
				} else if err != nil || g.Check() != nil || next.Token != g.Token {
					t.Errorf("lost %s with %v left: %v", g.Name, g.Remaining(), err)
					return
				}
				g = next
				h.renewals[i].Add(1)
			}
		})
	}
	return h
}

// awaitRenewals waits until every holder has sent and completed another renewal.
func (h *holders) awaitRenewals() {
	h.t.Helper()
	for i := range h.renewals {
		want := h.renewals[i].Load() + 2
		eventually(h.t, "the holders renew", func() bool { return h.t.Failed() || h.renewals[i].Load() >= want })
	}
}

// A cluster that runs a release is upgraded to this build member by member, and then rolled back. Meanwhile, holders of
// both versions keep their leases. Each replaced member becomes the leader once.
func TestBinaries_RollingUpgradeAndBack(t *testing.T) {
	for _, name := range []string{"4d25bd2/founders", "4d25bd2/record", "16d2c6d/founders", "16d2c6d/record", "fafea46/founders", "fafea46/record"} {
		release, kind, _ := strings.Cut(name, "/")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newProcessCluster(t)
			setting := "founders:" + strings.Join(p.addrs, ",")
			if kind == "record" {
				setting = "sqlite:" + filepath.Join(p.dir, "record.db") + "#orders"
			}
			for i := range 3 {
				p.start(i, release, "--cluster", setting)
			}
			p.awaitReady(0, 1, 2)
			h := startHolders(t, p.client)
			// This job ends with exit code 0 when its input is closed, and with 74 if its lease is lost.
			job := p.command(release, "job", "run", "job", "--ttl", holderTTL.String(), "--addr", strings.Join(p.addrs, ","), "--", "cat")
			input, err := job.StdinPipe()
			must(t, err, job.Start())
			defer input.Close()

			var grants []lease.Grant
			replace := func(i int, version string, args ...string) {
				t.Logf("node %s: %s %v", nodeID(i), version, args)
				p.stop(i, syscall.SIGTERM)
				p.start(i, version, append(args, "--cluster", setting)...)
				p.awaitReady(i)
				eventually(t, "the replaced node leads", func() bool {
					leader, _ := p.client.Transfer(testContext(t), nodeID(i))
					return leader == nodeID(i)
				})
				g, err := p.client.Acquire(testContext(t), fmt.Sprint("step/", len(grants)), "test", time.Hour)
				must(t, err, p.client.Put(testContext(t), g, []byte(g.Name)))
				if len(grants) > 0 && g.Token <= grants[len(grants)-1].Token {
					t.Errorf("token %d follows %d", g.Token, grants[len(grants)-1].Token)
				}
				grants = append(grants, g)
				h.awaitRenewals()
			}
			for i := range 3 {
				replace(i, "current")
			}
			if release != "4d25bd2" { // later releases have both log stores
				replace(0, "current", "--log-store", "boltdb")
				replace(0, release, "--log-store", "boltdb")
				replace(0, "current", "--log-store", "boltdb")
			} else if kind == "founders" {
				replace(0, "current", "--log-store", "boltdb")
				p.stop(0, syscall.SIGTERM)
				if err := p.nodeCommand(0, release, "--cluster", setting).Run(); err == nil || !strings.Contains(p.readLog(0), "format") {
					t.Errorf("the release has to refuse a directory that uses boltdb: %v\n%s", err, p.readLog(0))
				}
				replace(0, "current", "--log-store", "journal")
			}
			for i := range 3 {
				replace(i, release)
			}

			for _, g := range grants {
				if r, err := p.client.Get(testContext(t), g.Name); err != nil || r.Token != g.Token || string(r.Data) != g.Name {
					t.Errorf("%s with token %d is now %+v, %v", g.Name, g.Token, r, err)
				}
			}
			if r, err := p.client.Get(testContext(t), "job"); err != nil || r.Token == 0 {
				t.Errorf("the job's lease: %+v, %v", r, err)
			}
			must(t, input.Close(), job.Wait())
		})
	}
}

// This test follows the documented migration: stop all members of the first release, and start this build with the same
// arguments. The test kills the old members instead of stopping them, and also kills a migration at each of its renames
// and flushes.
func TestBinaries_MigrateFromTheFirstRelease(t *testing.T) {
	const release = "91b0821"
	p := newProcessCluster(t)
	flags := []string{"--peers", fmt.Sprintf("a=%s,b=%s,c=%s", p.addrs[0], p.addrs[1], p.addrs[2])}
	for i := range 3 {
		p.start(i, release, flags...)
	}
	p.awaitReady(0, 1, 2)
	p.runClient(release, "acquire", "kept", "--owner", "holder", "--ttl", "1h")
	p.runClient(release, "put", "kept", "--owner", "holder", "--token", "1", "--data", "cursor 7")
	p.stop(2, syscall.SIGKILL)
	p.runClient(release, "acquire", "late", "--owner", "holder", "--ttl", "1h")
	p.stop(1, syscall.SIGKILL)
	p.stop(0, syscall.SIGKILL)

	// Of the majority that starts first, only node b has the last grant.
	p.crashAtEachWrite(1, flags...)
	p.start(1, "current", flags...)
	p.start(2, "current", flags...)
	p.awaitReady(1, 2)
	p.start(0, "current", flags...)
	p.awaitReady(0)

	if r, err := p.client.Get(testContext(t), "kept"); err != nil || r.Owner != "holder" || r.Token != 1 || string(r.Data) != "cursor 7" {
		t.Errorf("got %+v, %v", r, err)
	}
	p.runClient(release, "renew", "late", "--owner", "holder", "--token", "2", "--ttl", "1h") // the old client still works
	if g, err := p.client.Acquire(testContext(t), "next", "holder", time.Hour); err != nil || g.Token != 3 {
		t.Errorf("got token %d, %v; want 3", g.Token, err)
	}
	p.runClient(release, "cluster", "add", "d", loopback.Addr(t))
	p.runClient(release, "cluster", "promote", "a")

	// Conversions between the log stores survive the same crashes.
	for _, logStore := range []string{"boltdb", "journal"} {
		p.stop(1, syscall.SIGTERM)
		p.crashAtEachWrite(1, append(flags, "--log-store", logStore)...)
		p.start(1, "current", append(flags, "--log-store", logStore)...)
		p.awaitReady(1)
	}
}
