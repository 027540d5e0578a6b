package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"github.com/raftlease/raftlease/bench/load"
)

// turnVariable makes a process take the turn that it has as JSON.
const turnVariable = "RAFTLEASE_COMPARE_TURN"

// turn is one system's part of a round. It has a process of its own, so that no heartbeat,
// compaction or heap of another system is there while it is measured.
type turn struct {
	System   string
	Workers  []int
	Duration time.Duration
	Dir      string
}

// outcome is what a turn measured.
type outcome struct {
	Version string
	Results []load.Result // for each number of workers
	// LeaderChanged means that calls took another path than the intended one.
	LeaderChanged bool
}

func (o outcome) String() (text string) {
	for _, r := range o.Results {
		text += fmt.Sprintf("%9s", thousands(r.PerSecond))
	}
	return text + " calls/s"
}

// spawn takes t in a new process with an empty directory.
func (t turn) spawn(ctx context.Context, stderr io.Writer) (o outcome, err error) {
	self, err := os.Executable()
	if err != nil {
		return o, err
	}
	if t.Dir, err = os.MkdirTemp("", "raftlease-compare"); err != nil {
		return o, err
	}
	defer os.RemoveAll(t.Dir)
	order, err := json.Marshal(t)
	if err != nil {
		return o, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*(patience+time.Duration(len(t.Workers))*t.Duration))
	defer cancel()
	cmd := exec.CommandContext(ctx, self)
	cmd.Env, cmd.Stderr = append(os.Environ(), turnVariable+"="+string(order)), stderr
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, 10*time.Second
	answer, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(answer, &o)
	}
	return o, err
}

// takeTurn is the process of a turn.
func takeTurn(ctx context.Context, order string, out io.Writer) (err error) {
	var t turn
	if err := json.Unmarshal([]byte(order), &t); err != nil {
		return fmt.Errorf("read %s: %w", turnVariable, err)
	}
	s, err := findSystem(t.System)
	if err != nil {
		return err
	}
	starting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	in, err := s.start(starting, t.Dir)
	if in.server != nil {
		defer func() { err = errors.Join(err, in.server.Close()) }()
	}
	if err != nil {
		return fmt.Errorf("start %s: %w", s.name, err)
	}
	if !s.noLock {
		if err := in.excludes(starting); err != nil {
			return fmt.Errorf("check %s: %w", s.name, err)
		}
	}
	o := outcome{Version: in.version}
	for _, workers := range t.Workers {
		r, err := in.measure(ctx, workers, t.Duration)
		if err != nil {
			return fmt.Errorf("measure %s with %d workers: %w", s.name, workers, err)
		}
		o.Results = append(o.Results, r)
	}
	o.LeaderChanged = in.leads != nil && !in.leads()
	return json.NewEncoder(out).Encode(o)
}
