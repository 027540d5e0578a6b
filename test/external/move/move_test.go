package main

import (
	"database/sql"
	"encoding/json"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/test/loopback"
	"github.com/raftlease/raftlease/test/poll"
	"github.com/raftlease/raftlease/test/process"
	"github.com/raftlease/raftlease/test/servers"
)

var enabled = flag.Bool("move", false, "run TestMove, which takes more than a minute")

var eventually = poll.Every(100*time.Millisecond, 3*time.Minute)

// service is three replicas of this program, with their database.
type service struct {
	t           *testing.T
	dir         string // has the programs, the backup and the data directories
	dsn         string
	db          *sql.DB
	schedule    string
	addrs       []string
	replicas    [3]*process.Process
	lastInvoice atomic.Int32
}

// The service moves from PostgreSQL to Raft and back, with a finished migration, a finished nightly job, a pause and a
// run that is half done. Nothing is repeated, lost or reset, and the fence accepts every new holder (G2).
func TestMove(t *testing.T) {
	if !*enabled {
		t.Skip("slow: runs only with -move; see make move")
	}
	s := newService(t)
	table, cluster := []string{"--store", s.dsn}, []string{"--addr", strings.Join(s.addrs, ",")}

	s.startAll("-pause-at=10")
	s.awaitInvoice(10)
	eventually(t, "the report", func() bool { return s.job(table, "report").LastSuccess != nil })
	s.command(table, "jobs", "pause", "shipping")
	pausedSince, report := s.job(table, "shipping").PausedSince, s.job(table, "report").LastSuccess
	s.stopAll()
	shipped := len(s.work("shipping"))
	checkState := func(store []string) {
		t.Helper()
		polls := len(s.work("poller"))
		eventually(t, "a write of the poller", func() bool { return len(s.work("poller")) > polls })
		if got := s.job(store, "shipping"); got.State != "paused" || !got.PausedSince.Equal(pausedSince) || len(s.work("shipping")) != shipped {
			t.Errorf("the paused job is %s, paused since %v, and has made %d writes", got.State, got.PausedSince, len(s.work("shipping"))-shipped)
		}
		if got := s.job(store, "report").LastSuccess; got == nil || got.Token != report.Token {
			t.Errorf("the report's last success is %+v, want %+v", got, report)
		}
		for _, name := range []string{"migrate", "poller", "report", "invoices"} {
			if got := s.job(store, name); got.Counts.Failed+got.Counts.Crashed+got.Counts.Skipped > 0 {
				t.Errorf("job %s has the outcomes %+v: %+v", name, got.Counts, got.Recent)
			}
		}
	}

	s.save(table)
	s.command(nil, "snapshot", "restore", "backup", "--dir", "replica0", "--wait", ttl.String())
	s.startAll("-raft", "-pause-at=20")
	s.awaitInvoice(20)
	checkState(cluster)

	for i := range s.replicas { // a rolling update that switches the jobs off
		s.stop(i)
		s.start(i, "-raft", "-jobs=false")
		s.command(nil, "ls", "--addr", s.addrs[i])
	}
	s.save(cluster)
	s.stopAll()
	if _, err := s.db.Exec("DELETE FROM raftlease"); err != nil { // it still has the data from before the first move
		t.Fatal(err)
	}
	s.command(table, "snapshot", "restore", "backup", "--wait", ttl.String())
	s.startAll("-pause-at=-1")
	eventually(t, "the end of the run", func() bool { return s.job(table, "invoices").LastSuccess != nil })
	checkState(table)

	if got := s.job(table, "invoices").LastSuccess; got.Attempt != 1 || !got.ScheduledAt.Equal(report.ScheduledAt) {
		t.Errorf("the run has ended as %+v, want the first attempt for %v", got, report.ScheduledAt)
	}
	var invoices []int
	for i := range invoicesPerRun {
		invoices = append(invoices, i+1)
	}
	for name, want := range map[string][]int{"migrate": {0}, "report": {0}, "invoices": invoices} {
		if got := s.work(name); !slices.Equal(got, want) {
			t.Errorf("job %s has written %v, want %v", name, got, want)
		}
	}
}

func newService(t *testing.T) *service {
	server := servers.Require(t, func() (*servers.Server, error) { return servers.Postgres("fsync=off") })
	t.Cleanup(func() { server.Close() })
	s := &service{t: t, dir: t.TempDir(), dsn: server.DSN, addrs: []string{loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)}}
	if out, err := exec.Command("go", "build", "-o", s.dir, ".", "../../../cmd/raftlease").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	var err error
	s.db, err = sql.Open(server.Driver, server.DSN)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.db.Close() })
	s.schedule = time.Now().Add(15*time.Second).UTC().Format("5 4 15") + " * * *"
	return s
}

func (s *service) start(i int, args ...string) {
	s.t.Helper()
	cmd := exec.Command(filepath.Join(s.dir, "move"), append(args, "-database", s.dsn, "-schedule", s.schedule, "-http", loopback.Addr(s.t),
		"-founders", strings.Join(s.addrs, ","), "-listen", s.addrs[i], "-dir", fmt.Sprint("replica", i))...)
	cmd.Dir = s.dir
	s.replicas[i] = process.Options{OnLine: func(line []byte) {
		var l struct {
			Level  string
			Number int32
		}
		if json.Unmarshal(line, &l) != nil || l.Level != "INFO" {
			s.t.Logf("replica %d: %s", i, line)
		}
		if l.Number > 0 {
			s.lastInvoice.Store(l.Number)
		}
	}}.Start(s.t, cmd)
}

func (s *service) startAll(args ...string) {
	s.t.Helper()
	for i := range s.replicas {
		s.start(i, args...)
	}
}

func (s *service) stop(replicas ...int) {
	s.t.Helper()
	for _, i := range replicas {
		s.replicas[i].Signal(syscall.SIGTERM)
	}
	for _, i := range replicas {
		s.replicas[i].WantExit(0)
	}
}

func (s *service) stopAll() { s.stop(0, 1, 2) }

func (s *service) awaitInvoice(number int32) {
	s.t.Helper()
	eventually(s.t, fmt.Sprint("invoice ", number), func() bool { return s.lastInvoice.Load() == number })
}

// command runs the raftlease command on a store, and returns its JSON output.
func (s *service) command(store []string, args ...string) []byte {
	s.t.Helper()
	cmd := exec.Command(filepath.Join(s.dir, "raftlease"), slices.Concat(args, store, []string{"-o", "json", "--timeout", "1m"})...)
	var stderr strings.Builder
	cmd.Dir, cmd.Stderr = s.dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("%v: %v\n%s%s", cmd, err, out, &stderr)
	}
	return out
}

// save writes a backup of a store, as soon as that has no lease.
func (s *service) save(store []string) {
	s.t.Helper()
	eventually(s.t, "a backup without leases", func() bool {
		var summary struct{ Leases int }
		if err := json.Unmarshal(s.command(store, "snapshot", "save", "backup"), &summary); err != nil {
			s.t.Fatal(err)
		}
		return summary.Leases == 0
	})
}

func (s *service) job(store []string, name string) (status jobs.Status) {
	s.t.Helper()
	if err := json.Unmarshal(s.command(store, "jobs", "show", name), &status); err != nil {
		s.t.Fatal(err)
	}
	return status
}

// work returns the items that a job has written, in their order.
func (s *service) work(job string) (items []int) {
	s.t.Helper()
	var text []byte
	err := s.db.QueryRow("SELECT coalesce(json_agg(item ORDER BY id), '[]') FROM work WHERE job = $1", job).Scan(&text)
	if err == nil {
		err = json.Unmarshal(text, &items)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return items
}
