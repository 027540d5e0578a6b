package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/lease"
)

// health says how many voters may fail, by what one member knows of the others.
type health struct {
	Voters    int `json:"voters"`
	VotersUp  int `json:"votersUp"`
	MayFail   int `json:"mayFail"`             // more voters, and leases go on
	MustStart int `json:"mustStart,omitempty"` // voters, before leases go on

	// CriticalMachine is a machine whose failure would leave the voters without a majority.
	CriticalMachine string `json:"criticalMachine,omitempty"`
}

// errNotYet is that of a cluster which follows one that was lost.
var errNotYet = fmt.Errorf("%w: the cluster cannot grant leases yet", lease.ErrUnavailable)

func (c *cli) healthCommand() *cobra.Command {
	var strict bool
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Report the cluster's health in the exit code",
		Long: `Queries the members as "cluster status" does, and prints one line. Exit code 0 means that
the cluster grants leases and can tolerate a voter failure, 1 that it grants leases but
cannot tolerate a failure, and 69 that it cannot grant leases. A single-voter cluster is
healthy while that voter is up.

A voter counts as up if it responds and can serve its own jobs.

The line also warns when one machine hosts a majority of the voters, the members have
different settings, the cluster record cannot be written, a certificate expires soon or
the access rules cannot be loaded. A warning changes the exit code only with --strict.`,
		Example: "  raftlease cluster health --strict || notify-oncall",
		Args:    cobra.NoArgs,
		RunE: c.asksCluster(func(ctx context.Context, to *client.Client, _ []string) error {
			s := askAll(ctx, to, c.addrs)
			if len(s.status) == 0 {
				return fmt.Errorf("%w: no member responded: %w", lease.ErrUnavailable, errors.Join(slices.Collect(maps.Values(s.errs))...))
			}
			best := s.best()
			h := healthOf(best)
			view := struct {
				health
				Warnings []cluster.Warning `json:"warnings,omitempty"`
			}{h, best.Warnings}
			if err := c.show(view, func(w io.Writer) { fmt.Fprintln(w, headline(best)) }); err != nil {
				return err
			}
			switch {
			case best.Leader != "" && best.Waiting != "":
				return errNotYet
			case best.Leader == "" || h.MustStart > 0:
				return fmt.Errorf("%w: the cluster cannot grant leases", lease.ErrUnavailable)
			case h.MayFail == 0 && h.Voters > 1:
				return plainError{errors.New("the cluster would lose quorum if one more voter failed")}
			case strict && len(warningsOf(best)) > 0:
				return plainError{errors.New("the cluster has warnings")}
			}
			return nil
		}),
	}
	cmd.Flags().BoolVar(&strict, "strict", false, "exit with code 1 if there is a warning")
	return cmd
}

func healthOf(s client.Status) health {
	var h health
	responding := 0 // a voter that cannot serve its own jobs may still vote
	for _, m := range s.Members {
		if m.Voter {
			h.Voters++
			if m.Up() {
				h.VotersUp++
			}
			if m.Silent == 0 {
				responding++
			}
		}
	}
	if h.Voters > 0 {
		majority := h.Voters/2 + 1
		h.MayFail, h.MustStart = max(h.VotersUp-majority, 0), max(majority-responding, 0)
	}
	h.CriticalMachine = s.CriticalMachine()
	return h
}

// headline summarizes the health of the cluster in one line.
func headline(s client.Status) string {
	h := healthOf(s)
	if h.Voters == 0 {
		return fmt.Sprintf("%s has not joined a cluster yet: %s", line(s.ID), line(s.Waiting))
	}
	text := fmt.Sprintf("%d of %d voters %s up: ", h.VotersUp, h.Voters, isOrAre(h.VotersUp))
	switch {
	case h.MustStart > 0:
		text += fmt.Sprintf("no quorum, so leases cannot be granted or renewed until %s %s up", plural(h.MustStart, "more voter"), isOrAre(h.MustStart))
	case s.Leader == "":
		text += "the cluster has no leader yet"
	case s.Waiting != "":
		text += line(s.Waiting)
	case h.MayFail == 0:
		text += "cannot tolerate a failure"
	default:
		text += "can tolerate " + plural(h.MayFail, "failure")
	}
	separator := "; "
	for _, m := range s.Members {
		if m.Silent > 0 {
			text += fmt.Sprintf("%s%s has been unreachable for %s", separator, line(m.ID), age(m.Silent))
			separator = ", "
		} else if m.Problem != "" {
			text += fmt.Sprintf("%s%s cannot serve its jobs (%s)", separator, line(m.ID), line(m.Problem))
			separator = ", "
		}
	}
	if s.Waiting != "" && s.Leader == "" {
		text += "; " + line(s.Waiting)
	}
	for _, w := range warningsOf(s) {
		text += "; warning: " + w
	}
	return text
}

// warningsOf returns one sentence for each kind of danger.
func warningsOf(s client.Status) (all []string) {
	if machine := s.CriticalMachine(); machine != "" {
		all = append(all, fmt.Sprintf("machine %s hosts a majority of the voters, so spread the replicas over more machines", line(machine)))
	}
	left := map[string]int{}
	for _, w := range s.Warnings {
		left[w.Kind]++
	}
	for _, w := range s.Warnings {
		switch n := left[w.Kind]; {
		case n == 1:
			all = append(all, line(w.Text))
		case n > 1:
			all = append(all, fmt.Sprintf("%s (similar on %s)", line(w.Text), plural(n-1, "other node")))
		}
		delete(left, w.Kind)
	}
	return all
}

// roles lists the voters, the standbys and the leader.
func roles(s client.Status) string {
	var vote, standBy []string
	for _, m := range s.Members {
		if m.Voter {
			vote = append(vote, line(m.ID))
		} else {
			standBy = append(standBy, line(m.ID))
		}
	}
	text := "voters: " + strings.Join(vote, ", ")
	if len(standBy) > 0 {
		text += "; standbys: " + strings.Join(standBy, ", ")
	}
	if s.Leader != "" {
		text += "; leader: " + line(s.Leader)
	}
	return text
}

func isOrAre(n int) string {
	if n == 1 {
		return "is"
	}
	return "are"
}

// age is d in the largest unit of which it has at least two, or in seconds.
func age(d time.Duration) string {
	for _, unit := range []struct {
		length time.Duration
		name   string
	}{{24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "m"}} {
		if d >= 2*unit.length {
			return fmt.Sprintf("%d%s", d/unit.length, unit.name)
		}
	}
	return fmt.Sprintf("%ds", d/time.Second)
}
