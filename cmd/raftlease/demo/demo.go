package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// idleTell is how often the ticks are told when nothing else happens.
const idleTell = 5 * time.Second

// Config configures [Run]. Out is required.
type Config struct {
	Once  bool         // return after the checks, instead of running the job until ctx ends
	JSON  bool         // write JSON lines instead of text
	Color bool         // use ANSI colours
	Out   io.Writer    // receives the narration
	Page  net.Listener // serves the status page; nil disables it

	Attributes *syscall.SysProcAttr // applied to the child processes, so that they exit with this one
}

// ErrBroken is wrapped by the error that [Run] returns when a check fails.
var ErrBroken = errors.New("a guarantee was violated")

// Run runs the scenarios and prints the results of the checks. Unless cfg.Once is set, it then
// blocks until ctx ends. It returns an error that wraps [ErrBroken] if a check failed, and the
// cause of ctx if ctx ended before the checks.
//
// Run starts the current executable with the argument [Command], which must call [Child].
func Run(ctx context.Context, cfg Config) (err error) {
	if freeze == nil {
		return fmt.Errorf("the demo freezes processes with SIGSTOP, which %s does not support; run it on Linux or another Unix system", runtime.GOOS)
	}
	dir, err := os.MkdirTemp("", "raftlease-demo-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	say := &narrator{out: cfg.Out, json: cfg.JSON, color: cfg.Color, start: now()}
	d := &director{
		dir: dir, say: say, attributes: cfg.Attributes, peers: map[string]string{}, listeners: map[string]*os.File{},
		reports: make(chan spoken, 4096), cluster: newGroup(true), table: newGroup(false), pages: newPages(),
	}
	defer d.close()
	page := ""
	if cfg.Page != nil {
		defer d.pages.serve(cfg.Page)()
		page = "http://" + cfg.Page.Addr().String()
	}
	say.opening(dir, page)
	for _, play := range []func(context.Context) error{d.prologue, d.crash, d.freeze, d.isolate} {
		if err := play(ctx); err != nil {
			say.flush()
			return err
		}
	}
	say.verdict(d.verdict())
	if !cfg.Once {
		if err := d.idle(ctx); err != nil {
			return err
		}
	}
	if lost := broken(d.verdict()); len(lost) > 0 {
		return fmt.Errorf("%w: %s", ErrBroken, strings.Join(lost, "; "))
	}
	return say.err
}

// verdict is that of the cluster, and of the table beside it.
func (d *director) verdict() []check {
	return append(d.cluster.ledger.verdict(), d.table.ledger.onTable())
}

// idle lets the job tick until ctx ends.
func (d *director) idle(ctx context.Context) error {
	d.say.say("idle", "", 0, "The job keeps running. Press Ctrl-C to stop the demo.")
	for ctx.Err() == nil {
		err := d.let(ctx, idleTell)
		d.say.flush()
		if err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}
