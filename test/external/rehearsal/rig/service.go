package rig

import (
	"cmp"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/internal/testkit/process"
)

// waitLimit bounds every wait. It is long enough for a slow machine.
const waitLimit = 3 * time.Minute

// Service is the test's view of numbered replicas. Its methods end the test if they fail, so only the test's goroutine may
// call them. A change to a field applies to the replicas that start afterwards.
type Service struct {
	Store
	T       *testing.T
	Dir     string   // has the persistent data directories "replica0" and so on, and is the working directory of Command
	Listen  []string // the address on which each founder listens
	Binary  string   // the test binary of the replicas; empty for the running one
	Env     []string // additions to their environment
	Program string   // the path of the raftlease command
	Running map[int]*Replica
}

// Replica is a started process of a service.
type Replica struct {
	*process.Process
	addr  string // of its node, if it has one
	ready atomic.Bool
}

// NewService returns a service without replicas.
func NewService(t *testing.T, store Store) *Service {
	return &Service{Store: store, T: t, Dir: t.TempDir(), Listen: store.Founders, Running: map[int]*Replica{}}
}

// Start starts replica i with spec, and passes each line that it reports to onLine, on a separate goroutine. A replica
// without a disk gets an empty directory and a new address.
func (s *Service) Start(i int, spec any, onLine func([]byte)) {
	s.T.Helper()
	c := replicaConfig[any]{Store: s.Store, ID: fmt.Sprint("replica", i), Spec: spec}
	switch {
	case s.Founders != nil:
		c.Dir, c.Listen = filepath.Join(s.Dir, c.ID), s.Listen[i]
	case s.Registry != "":
		c.Dir, c.Listen = s.T.TempDir(), loopback.Addr(s.T)
	}
	cmd := process.Self(s.T, replicaVariable, c)
	cmd.Path, cmd.Stderr, cmd.Env = cmp.Or(s.Binary, cmd.Path), nil, append(cmd.Env, s.Env...)
	s.StartProgram(i, cmd, onLine)
	s.Running[i].addr = c.Listen
}

// StartProgram is like Start, for a program that does not use [Main].
func (s *Service) StartProgram(i int, cmd *exec.Cmd, onLine func([]byte)) {
	s.T.Helper()
	r := &Replica{}
	r.Process = process.Options{OnLine: func(line []byte) {
		if string(line) == readyLine {
			r.ready.Store(true)
		} else {
			onLine(line)
		}
	}}.Start(s.T, cmd)
	s.Running[i] = r
}

// Deploy replaces or adds the given replicas, all at once, and waits until they have reached the store.
func (s *Service) Deploy(spec any, onLine func([]byte), replicas ...int) {
	s.T.Helper()
	s.Stop(replicas...)
	for _, i := range replicas {
		s.Start(i, spec, onLine)
	}
	s.AwaitReady()
}

// AwaitReady waits until all replicas have reached the store.
func (s *Service) AwaitReady() {
	s.T.Helper()
	for i, r := range s.Running {
		poll.Every(50*time.Millisecond, waitLimit)(s.T, "a ready replica", func() bool { return r.ready.Load() || r.Exited() })
		if r.Exited() {
			s.T.Fatalf("replica %d has exited", i)
		}
	}
}

// Stop sends SIGTERM to those of the given replicas that are running, and checks that they exit with code 0.
func (s *Service) Stop(replicas ...int) {
	s.T.Helper()
	replicas = slices.DeleteFunc(slices.Clone(replicas), func(i int) bool { return s.Running[i] == nil })
	for _, i := range replicas {
		s.Running[i].Signal(syscall.SIGTERM)
	}
	for _, i := range replicas {
		s.Running[i].WantExit(0)
		delete(s.Running, i)
	}
}

// StopAll stops all replicas at once.
func (s *Service) StopAll() {
	s.T.Helper()
	s.Stop(slices.Sorted(maps.Keys(s.Running))...)
}
