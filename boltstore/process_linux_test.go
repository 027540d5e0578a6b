package boltstore

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/internal/node/backup"
	"github.com/raftlease/raftlease/internal/testkit/process"
)

const (
	openVariable = "BOLTSTORE_OPEN"
	bytesPerName = 167 // with the default quota of names, this fills the default quota of data
)

var logStores = map[string]raftlease.LogStore{"journal": journal, "boltdb": New()}

// dataDir is a data directory and the name of its log store.
type dataDir struct{ Path, LogStore string }

// TestMain lets the test binary act as a child process that opens a directory, and prints its peak memory in KiB.
func TestMain(m *testing.M) {
	process.RunIfChild(openVariable, func(d dataDir) error {
		memory := process.WatchMemory()
		if _, err := d.open(); err != nil {
			return err
		}
		peak, err := memory.PeakKiB()
		fmt.Println(peak)
		return err
	})
	os.Exit(m.Run())
}

// oneThreadDisk keeps the goroutine that opens a store on one thread, because strace counts calls per thread.
type oneThreadDisk struct{ raftstore.Disk }

func (d oneThreadDisk) Open(fresh raftstore.Records) (raftstore.Volume, raftstore.Records, error) {
	runtime.LockOSThread()
	return d.Disk.Open(fresh)
}

// open opens d as a node does.
func (d dataDir) open() (*raftstore.Store, error) {
	disk := logStores[d.LogStore].In(raftstore.Directory(d.Path))
	if os.Getenv(openVariable) != "" {
		disk = oneThreadDisk{disk}
	}
	return raftstore.Open(disk, raftstore.Options{Node: "a", WriteTimeout: time.Minute, Backup: backup.OfDiscarded})
}

// traceOpen opens d in a child process under strace with these flags.
func (d dataDir) traceOpen(t *testing.T, flags ...string) (trace string, killed bool) {
	t.Helper()
	if err := exec.Command("strace", "-e", "trace=none", "true").Run(); err != nil {
		t.Skipf("needs strace: %v", err)
	}
	child := process.Self(t, openVariable, d)
	cmd := exec.Command("strace", slices.Concat([]string{"-f", "-qq", "-y", "-e", "signal=none"}, flags, child.Args)...)
	cmd.Env = child.Env
	out, err := cmd.CombinedOutput()
	if err != nil && (cmd.ProcessState == nil || cmd.ProcessState.Exited()) {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out), err != nil
}

// fillAndMark leaves d as a member does whose cluster was replaced. Its snapshot has the given number of held names, each
// with one byte less than bytesPerName, and its log raises them all to that size.
func (d dataDir) fillAndMark(t *testing.T, names int) {
	t.Helper()
	var leases []state.Lease
	var puts []state.Command
	data := make([]byte, bytesPerName)
	for i := range uint64(names) {
		l := state.Lease{Name: fmt.Sprintf("orders/%036d", i), Owner: "owner", TTL: time.Minute, Token: i + 1, Data: data[1:], DataToken: i + 1}
		leases, puts = append(leases, l), append(puts, state.Command{Kind: state.KindPut, Name: l.Name, Token: l.Token, Data: data})
	}
	s, err := d.open()
	must(t, err)
	id := s.Identity()
	id.Cluster, id.Member, id.ResetOnStart = "cluster", true, true
	must(t, s.Reset(id, raft.Configuration{}, 1, state.Assemble(id.Cluster, 1, uint64(names)+1, leases).Write))
	var log []*raft.Log
	for commands := range slices.Chunk(puts, 10) {
		log = append(log, &raft.Log{Index: uint64(len(log)) + 2, Term: 1, Data: state.EncodeEntry(state.Entry{Term: 1, Commands: commands})})
	}
	must(t, s.Logs.StoreLogs(log), s.Close())
}

// checkBackups opens d, and checks that it is empty apart from private, complete backups with these numbers of names.
func (d dataDir) checkBackups(t *testing.T, want ...int) {
	t.Helper()
	s, err := d.open()
	must(t, err)
	if partial, _ := filepath.Glob(filepath.Join(d.Path, "*.new-*")); !backup.IsEmpty(s) || len(partial) > 0 {
		t.Errorf("the directory still has a state, or the partial files %q", partial)
	}
	must(t, s.Close())
	var got []int
	for _, name := range raftstore.Directory(d.Path).Discarded() {
		f, err := os.Open(filepath.Join(d.Path, name))
		must(t, err)
		stat, statErr := f.Stat()
		info, err := raftlease.InspectSnapshot(f)
		must(t, err, statErr, f.Close())
		if stat.Mode() != 0o600 || info.Data != info.WithData*bytesPerName {
			t.Errorf("%s has mode %v and %d bytes under %d names", name, stat.Mode(), info.Data, info.WithData)
		}
		got = append(got, info.WithData)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the backups have %v names, want %v", got, want)
	}
}

func forEachLogStore(t *testing.T, f func(*testing.T, dataDir)) {
	if testing.Short() {
		t.Skip("starts processes")
	}
	for name := range logStores {
		t.Run(name, func(t *testing.T) { f(t, dataDir{t.TempDir(), name}) })
	}
}

// A killed process may leave its last commit only in the page cache, so each bbolt file is flushed before it is written.
func TestOpen_FlushesBeforeItWrites(t *testing.T) {
	forEachLogStore(t, func(t *testing.T, d dataDir) {
		d.fillAndMark(t, 1)
		trace, _ := d.traceOpen(t, "-e", "trace=fsync,fdatasync,pwrite64")
		files, _ := filepath.Glob(filepath.Join(d.Path, "*.db"))
		for _, file := range files {
			first := regexp.MustCompile(`\w+\(\d+<[^>]*/` + filepath.Base(file) + ">").FindString(trace)
			if !strings.Contains(first, "sync(") {
				t.Errorf("the first call on %s is %q, want a flush", file, first)
			}
		}
	})
}

// A power failure cannot lose both copies, because the backup and its name are flushed before the records are erased.
func TestDiscarded_IsDurableBeforeTheReset(t *testing.T) {
	forEachLogStore(t, func(t *testing.T, d dataDir) {
		d.fillAndMark(t, 1)
		trace, _ := d.traceOpen(t, "-e", "trace=fsync,pwrite64,/^rename")
		if !regexp.MustCompile(`fsync.*\.new-.*\n.*rename.*discarded-.*\n.*fsync.*/` + filepath.Base(d.Path) + `>.*\n.*pwrite64`).MatchString(trace) {
			t.Errorf("want a flush, the rename, a flush of the directory and then the reset:\n%s", trace)
		}
	})
}

// A start that has to replace the third backup is killed at each call that changes the directory.
func TestDiscarded_CrashAtEachStep(t *testing.T) {
	forEachLogStore(t, func(t *testing.T, d dataDir) {
		for names := 1; names <= 4; names++ {
			d.fillAndMark(t, names)
		}
		for _, call := range []string{"write", "pwrite64", "ftruncate", "fsync", "fdatasync", "/^rename", "/^unlink"} {
			for n, killed := 1, true; killed; n++ {
				crashed := dataDir{t.TempDir(), d.LogStore}
				must(t, os.CopyFS(crashed.Path, os.DirFS(d.Path)))
				_, killed = crashed.traceOpen(t, "-e", "trace="+call, "-e", fmt.Sprintf("inject=%s:signal=KILL:when=%d", call, n))
				crashed.checkBackups(t, 1, 2, 4)
				if t.Failed() || (n == 1 && !killed) {
					t.Fatalf("at %s number %d, killed: %t", call, n, killed)
				}
			}
		}
	})
}

// The backup of a store at both default quotas fits into the memory that deploy/kubernetes allows. Otherwise the
// container would be killed at every start.
func TestDiscarded_FullStoreFitsTheMemoryLimit(t *testing.T) {
	if build, ok := debug.ReadBuildInfo(); ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("the race detector multiplies the memory")
	}
	forEachLogStore(t, func(t *testing.T, d dataDir) {
		const names, limitMiB = 100_000, 256
		d.fillAndMark(t, names)
		cmd := process.Self(t, openVariable, d)
		cmd.Env = append(cmd.Env, "GOMEMLIMIT=160MiB")
		out, err := cmd.Output()
		var peakKiB int
		_, scanErr := fmt.Sscan(string(out), &peakKiB)
		must(t, err, scanErr)
		t.Logf("peak: %d MiB", peakKiB>>10)
		if peakKiB>>10 >= limitMiB {
			t.Errorf("want less than %d MiB", limitMiB)
		}
		d.checkBackups(t, names)
	})
}
