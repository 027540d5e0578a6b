package main

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/test/external/rehearsal/rig"
)

var enabled = flag.Bool("move", false, "run TestMove_KeepsJobsAndTokens, which takes more than a minute")

var eventually = poll.Every(100*time.Millisecond, 3*time.Minute)

// service is three replicas of this program, with their database.
type service struct {
	*rig.Service
	programs    string // the result of buildPrograms
	db          *sql.DB
	schedule    string
	lastInvoice atomic.Int32
	forgotten   *process.Process
	refusals    atomic.Int32 // log lines of the forgotten replica that name the seal
}

// forgottenRelease is the release of the replica that was not moved.
const forgottenRelease = "4e3fb157"

func TestMove_KeepsJobsAndTokens(t *testing.T) {
	if !*enabled {
		t.Skip("slow: runs only with -move; see .ci/run rehearsals")
	}
	programs := buildPrograms(t)
	for name, test := range map[string]func(*testing.T, *service){"there and back": moveThereAndBack, "repair of a fence": repairFence} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newService(t, programs))
		})
	}
}

// The service moves from PostgreSQL to Raft and back, with a finished migration, a finished nightly job, a pause and a
// run that is half done. Nothing is repeated, lost or reset, and the fence accepts every new holder (G2), although a
// forgotten replica runs on the old table meanwhile.
func moveThereAndBack(t *testing.T, s *service) {
	table, cluster := s.stores()

	s.startAll("-pause-at=10")
	s.awaitInvoice(10)
	eventually(t, "the report", func() bool { return s.job(table, "report").LastSuccess != nil })
	s.command(table, "jobs", "pause", "shipping")
	pausedSince, report := s.job(table, "shipping").PausedSince, s.job(table, "report").LastSuccess
	s.StopAll()
	shipped := len(s.work("shipping"))
	checkState := func(store []string) {
		t.Helper()
		s.awaitPoller()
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

	s.command(table, "sql", "seal")
	s.save(table)
	s.command(nil, "snapshot", "restore", "backup", "--dir", "replica0", "--wait", ttl.String(), "--moved")
	s.startAll("-raft", "-pause-at=20")
	s.awaitInvoice(20)
	sealed := s.tableRows()
	s.startForgotten()
	eventually(t, "the forgotten replica to report the seal", func() bool { return s.refusals.Load() > 0 })
	checkState(cluster)

	s.switchJobsOff()
	s.save(cluster)
	s.StopAll()
	s.stopForgotten()
	if got := s.tableRows(); got != sealed {
		t.Errorf("the sealed table has changed from\n%s\nto\n%s", sealed, got)
	}
	s.command(table, "sql", "unseal")
	if _, err := s.db.Exec("DELETE FROM raftlease"); err != nil { // it still has the data from before the first move
		t.Fatal(err)
	}
	s.command(table, "snapshot", "restore", "backup", "--wait", ttl.String(), "--moved")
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

// Without a seal, the forgotten replica puts the fence ahead of the cluster. The manual's repair lifts the cluster's tokens
// above the mark, and does not touch the fence.
func repairFence(t *testing.T, s *service) {
	table, cluster := s.stores()
	restore := func() {
		for i := range s.Founders {
			if err := os.RemoveAll(filepath.Join(s.Dir, fmt.Sprint("replica", i))); err != nil {
				t.Fatal(err)
			}
		}
		s.command(nil, "snapshot", "restore", "backup", "--dir", "replica0", "--wait", ttl.String(), "--moved")
		s.startAll("-raft")
		s.awaitPoller()
	}
	s.startAll()
	eventually(t, "the migration", func() bool { return s.db.QueryRow("SELECT count(*) FROM work").Scan(new(int)) == nil })
	s.awaitPoller()
	s.StopAll()
	s.save(table)
	restore()

	s.startForgotten()
	eventually(t, "a stale token on the cluster", func() bool { return s.job(cluster, "poller").Counts.Failed > 0 })

	s.command(table, "sql", "seal")
	s.stopForgotten()
	s.switchJobsOff()
	s.save(cluster)
	s.StopAll()
	restore()
}

// buildPrograms returns a directory with the command, this program, and as "forgotten" this program of forgottenRelease.
func buildPrograms(t *testing.T) string {
	dir := t.TempDir()
	rig.Execute(t, "go", "build", "-o", dir, ".", rig.Repository+"/cmd/raftlease")
	rig.Execute(t, "go", "-C", rig.CheckOut(t, forgottenRelease), "build", "-buildvcs=false", "-o", filepath.Join(dir, "forgotten"), "./test/external/rehearsal/move")
	return dir
}

func newService(t *testing.T, programs string) *service {
	server := rig.Postgres(t, "fsync=off")
	s := &service{Service: rig.NewService(t, rig.Store{DSN: server.DSN, Founders: rig.Founders(t)}), programs: programs}
	s.Program = filepath.Join(programs, "raftlease")
	var err error
	s.db, err = sql.Open(server.Driver, server.DSN)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.db.Close() })
	s.schedule = time.Now().Add(15*time.Second).UTC().Format("5 4 15") + " * * *"
	return s
}

// stores returns the flags that select the table, and those that select the cluster.
func (s *service) stores() (table, cluster []string) {
	return []string{"--store", s.DSN}, []string{"--addr", strings.Join(s.Founders, ",")}
}

// startForgotten starts a replica of forgottenRelease on the table.
func (s *service) startForgotten() {
	s.T.Helper()
	cmd := exec.Command(filepath.Join(s.programs, "forgotten"), "-database", s.DSN, "-schedule", s.schedule, "-http", loopback.Addr(s.T), "-pause-at=-1")
	s.forgotten = process.Options{OnLine: func(line []byte) {
		if bytes.Contains(line, []byte("raftlease_table_is_sealed")) && s.refusals.Add(1) == 1 {
			s.T.Logf("forgotten replica: %s", line)
		}
	}}.Start(s.T, cmd)
}

func (s *service) stopForgotten() {
	s.T.Helper()
	s.forgotten.Signal(syscall.SIGTERM)
	s.forgotten.WantExit(0)
}

// tableRows returns the whole lease table as text.
func (s *service) tableRows() (rows string) {
	s.T.Helper()
	if err := s.db.QueryRow("SELECT json_agg(r ORDER BY name)::text FROM raftlease AS r").Scan(&rows); err != nil {
		s.T.Fatal(err)
	}
	return rows
}

// switchJobsOff makes a rolling update of the cluster to a version without jobs.
func (s *service) switchJobsOff() {
	s.T.Helper()
	for i := range s.Founders {
		s.Stop(i)
		s.start(i, "-raft", "-jobs=false")
		s.command(nil, "ls", "--addr", s.Founders[i])
	}
}

// awaitPoller waits for a write of the poller that passes the fence.
func (s *service) awaitPoller() {
	s.T.Helper()
	polls := len(s.work("poller"))
	eventually(s.T, "a write of the poller", func() bool { return len(s.work("poller")) > polls })
}

func (s *service) start(i int, args ...string) {
	s.T.Helper()
	cmd := exec.Command(filepath.Join(s.programs, "move"), append(args, "-database", s.DSN, "-schedule", s.schedule, "-http", loopback.Addr(s.T),
		"-founders", strings.Join(s.Founders, ","), "-listen", s.Founders[i], "-dir", fmt.Sprint("replica", i))...)
	cmd.Dir = s.Dir
	s.StartProgram(i, cmd, func(line []byte) {
		var l struct {
			Level  string
			Number int32
		}
		if json.Unmarshal(line, &l) != nil || l.Level != "INFO" {
			s.T.Logf("replica %d: %s", i, line)
		}
		if l.Number > 0 {
			s.lastInvoice.Store(l.Number)
		}
	})
}

func (s *service) startAll(args ...string) {
	s.T.Helper()
	for i := range s.Founders {
		s.start(i, args...)
	}
}

func (s *service) awaitInvoice(number int32) {
	s.T.Helper()
	eventually(s.T, fmt.Sprint("invoice ", number), func() bool { return s.lastInvoice.Load() == number })
}

// command runs the raftlease command on a store, and returns its JSON output.
func (s *service) command(store []string, args ...string) []byte {
	s.T.Helper()
	return s.Command(slices.Concat(args, store, []string{"-o", "json"})...)
}

// save writes a backup of a store, as soon as that has no lease.
func (s *service) save(store []string) {
	s.T.Helper()
	eventually(s.T, "a backup without leases", func() bool {
		var summary struct{ Leases int }
		if err := json.Unmarshal(s.command(store, "snapshot", "save", "backup"), &summary); err != nil {
			s.T.Fatal(err)
		}
		return summary.Leases == 0
	})
}

func (s *service) job(store []string, name string) (status jobs.Status) {
	s.T.Helper()
	if err := json.Unmarshal(s.command(store, "jobs", "show", name), &status); err != nil {
		s.T.Fatal(err)
	}
	return status
}

// work returns the items that a job has written, in their order.
func (s *service) work(job string) (items []int) {
	s.T.Helper()
	var text []byte
	err := s.db.QueryRow("SELECT coalesce(json_agg(item ORDER BY id), '[]') FROM work WHERE job = $1", job).Scan(&text)
	if err == nil {
		err = json.Unmarshal(text, &items)
	}
	if err != nil {
		s.T.Fatal(err)
	}
	return items
}
