package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/raftlease/raftlease/cmd/raftlease/supervise"
	"github.com/raftlease/raftlease/lease"
)

const (
	maxShards = 10000

	// Between two runs of a program; it doubles unless the program ran for long.
	firstPause, longestPause = time.Second, 16 * time.Second
	ranForLong               = time.Minute
)

// shardMark stands for the shard in the arguments of a program.
const shardMark = "{shard}"

// ofOneProgram are the flags of run that --shards has no use for.
var ofOneProgram = []string{"owner", "wait", "no-wait", "slots", "once", "until-success", "at-least", "max", "on-lost", "conflict-exit-code"}

// checkShards finds what is wrong with a command line that has --shards or --count.
func (o *runOptions) checkShards(cmd *cobra.Command, args []string) error {
	if cmd.ArgsLenAtDash() != 0 || len(args) == 0 || o.job.Name == "" {
		return usageError{errors.New("expected --shards NAME --count N, then --, then the program: raftlease run --shards NAME --count N -- CMD [ARG…]")}
	}
	for _, flag := range ofOneProgram {
		if err := oneOf(cmd, "shards", flag); err != nil {
			return err
		}
	}
	var f lease.Faults
	if o.shards < 1 || o.shards > maxShards {
		f.Add("count", o.shards, fmt.Sprintf("1 to %d shards", maxShards))
	}
	return f.Err()
}

// runShards runs argv once for each shard that this replica has, each under the lease of
// its shard, until a signal ends that.
func (c *cli) runShards(ctx context.Context, interrupt context.CancelCauseFunc, to store, o runOptions, keeper *supervise.Keeper, argv []string) error {
	var running sync.Map // *program by shard
	go c.handleServiceSignals(keeper, interrupt, &running)
	if err := c.reach(ctx, to, o); err != nil {
		return err
	}
	o.job.Events = nil // each shard has a line of its own when it comes and goes
	o.job.Logger = slog.New(slog.NewTextHandler(c.err, nil))
	shards := lease.Shards{Names: lease.Numbered(o.shards)}
	return lease.Spread(ctx, to, o.job, shards, func(ctx context.Context, shard string, g lease.Grant) error {
		say := func(format string, args ...any) {
			fmt.Fprintf(c.err, "raftlease: shard %s: %s\n", shard, fmt.Sprintf(format, args...))
		}
		say("started with token %d", g.Token)
		err := again(ctx, func() error {
			p := &program{
				argv: ofShard(argv, shard), env: []string{"RAFTLEASE_SHARD=" + shard}, guarded: true,
				streams: c.streams, grace: o.grace, margin: o.job.Margin, keeper: keeper,
			}
			running.Store(shard, p)
			err := p.run(ctx, g)
			if ctx.Err() == nil {
				say("%v", cmp.Or(err, error(exitStatus{0})))
			}
			return err
		})
		if ctx.Err() != nil {
			say("stopped: %s", sayOnce(context.Cause(ctx).Error()))
		}
		return err
	})
}

// handleServiceSignals handles the signals of a command that outlives its programs. It passes reloads
// to each *program in running, and calls interrupt for a request to stop. It ends with the process.
func (c *cli) handleServiceSignals(keeper *supervise.Keeper, interrupt context.CancelCauseFunc, running *sync.Map) {
	file, ok := c.err.(*os.File)
	onTerminal := ok && term.IsTerminal(int(file.Fd()))
	for s := range keeper.Signals() {
		hangup := s == syscall.SIGHUP && onTerminal // otherwise SIGHUP asks for a reload
		switch {
		case hangup || s == os.Interrupt || s == syscall.SIGTERM || s == syscall.SIGQUIT:
			interrupt(interruptedBy(s))
		case supervise.IsReload(s):
			for _, p := range running.Range {
				p.(*program).pass(s)
			}
		}
	}
	os.Exit(exitFailed) // the command is gone, and the guards kill what is theirs when this process is
}

// again runs a program until ctx ends. One that ends by itself is begun again after a
// pause. When it keeps doing so another replica is to have the shard.
func again(ctx context.Context, run func() error) error {
	for pause := firstPause; ; pause *= 2 {
		began := time.Now()
		err := run()
		if time.Since(began) > ranForLong {
			pause = firstPause
		}
		if ctx.Err() != nil || pause > longestPause {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return err
		}
	}
}

// ofShard returns the command line for a shard.
func ofShard(argv []string, shard string) []string {
	of := argv[:1:1]
	for _, arg := range argv[1:] {
		of = append(of, strings.ReplaceAll(arg, shardMark, shard))
	}
	return of
}
