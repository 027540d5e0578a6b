package rig

import (
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/jobs"
)

// Command runs the raftlease command, and returns its output.
func (s *Service) Command(args ...string) []byte {
	s.T.Helper()
	cmd := exec.Command(s.Program, slices.Concat(args, []string{"--timeout", "1m"})...)
	var stderr strings.Builder
	cmd.Dir, cmd.Stderr = s.Dir, &stderr
	if s.Secret != "" {
		cmd.Env = append(os.Environ(), "RAFTLEASE_SECRET="+s.Secret)
	}
	out, err := cmd.Output()
	if err != nil {
		s.T.Fatalf("%v: %v\n%s%s", cmd, err, out, &stderr)
	}
	return out
}

// Jobs runs "raftlease jobs" on the service's store, checks that its output contains want, and returns the output.
func (s *Service) Jobs(want string, args ...string) []byte {
	s.T.Helper()
	store := "--store=" + s.DSN
	if s.Founders != nil || s.Registry != "" {
		var addrs []string
		for _, r := range s.Running {
			addrs = append(addrs, r.addr)
		}
		store = "--addr=" + strings.Join(addrs, ",")
	}
	out := s.Command(append([]string{"jobs", store}, args...)...)
	if !strings.Contains(string(out), want) {
		s.T.Fatalf("jobs %s: the output lacks %q\n%s", strings.Join(args, " "), want, out)
	}
	return out
}

// List returns the result of "raftlease jobs list".
func (s *Service) List(args ...string) []jobs.Status {
	s.T.Helper()
	var result struct{ Jobs []jobs.Status }
	Must(s.T, json.Unmarshal(s.Jobs("", append([]string{"list", "-o", "json"}, args...)...), &result))
	return result.Jobs
}

// Await waits until ok has been true for n jobs that have a prefix, not necessarily at the same moment.
func (s *Service) Await(what, prefix string, n int, ok func(jobs.Status) bool) {
	s.T.Helper()
	passed := map[string]bool{}
	var example jobs.Status
	interval := max(500*time.Millisecond, time.Duration(n)*2*time.Millisecond) // a long list takes CPU from the replicas
	poll.Every(interval, waitLimit)(s.T, what, func() bool {
		for _, job := range s.List(prefix) {
			if ok(job) {
				passed[job.Name] = true
			} else if !passed[job.Name] {
				example = job
			}
		}
		return len(passed) >= n
	}, func() { s.T.Logf("it was true for %d of %d jobs, and not for %+v", len(passed), n, example) })
}
