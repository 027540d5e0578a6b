package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/lease"
)

// health summarizes how many voters may fail, according to one member's view of the others.
type health struct {
	Voters    int `json:"voters"`
	VotersUp  int `json:"votersUp"`
	MayFail   int `json:"mayFail"`             // further voter failures that the cluster can tolerate
	MustStart int `json:"mustStart,omitempty"` // voters that must start to restore a majority

	// CriticalMachine is a machine whose failure would leave the voters without a majority.
	CriticalMachine string `json:"criticalMachine,omitempty"`
}

// errGrantDelay reports that the cluster has replaced a lost cluster, and is waiting for that cluster's leases to
// expire.
var errGrantDelay = fmt.Errorf("%w: the cluster cannot grant leases yet", lease.ErrUnavailable)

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
different settings, the cluster record cannot be written, a certificate expires soon,
the access rules cannot be loaded, more than 80% of a quota is used, or lease data was
lost in the last 24 hours or could not be saved if all replicas stopped. A warning changes
the exit code only with --strict, and never if its only cause is that the cluster uses no
shared secret.`,
		Example: "  raftlease cluster health --strict || notify-oncall",
		Args:    cobra.NoArgs,
		RunE: c.withCluster(func(ctx context.Context, backend *client.Client, _ []string) error {
			s := surveyMembers(ctx, backend, c.addrs)
			if len(s.statusByAddr) == 0 {
				return fmt.Errorf("%w: no member responded: %w", lease.ErrUnavailable, errors.Join(slices.Collect(maps.Values(s.errByAddr))...))
			}
			best := s.bestStatus()
			h := assessHealth(best)
			view := struct {
				health
				Warnings []cluster.Warning `json:"warnings,omitempty"`
			}{h, best.Warnings}
			if err := c.show(view, func(w io.Writer) { fmt.Fprintln(w, summarizeHealth(best)) }); err != nil {
				return err
			}
			switch {
			case best.Leader != "" && best.Waiting != "":
				return errGrantDelay
			case best.Leader == "" || h.MustStart > 0:
				return fmt.Errorf("%w: the cluster cannot grant leases", lease.ErrUnavailable)
			case h.MayFail == 0 && h.Voters > 1:
				return localError{errors.New("the cluster would lose quorum if one more voter failed")}
			case strict && failsStrictCheck(best):
				return localError{errors.New("the cluster has warnings")}
			}
			return nil
		}),
	}
	cmd.Flags().BoolVar(&strict, "strict", false, "exit with code 1 if there is a warning")
	return cmd
}

// failsStrictCheck reports whether s has a warning that is more than a consequence of the chosen credentials.
func failsStrictCheck(s client.Status) bool {
	return s.CriticalMachine() != "" ||
		slices.ContainsFunc(s.Warnings, func(w cluster.Warning) bool { return w.Kind != cluster.WarningNoSecret })
}

func assessHealth(s client.Status) health {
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

// summarizeHealth summarizes the health of the cluster in one line.
func summarizeHealth(s client.Status) string {
	h := assessHealth(s)
	if h.Voters == 0 {
		return fmt.Sprintf("%s has not joined a cluster yet: %s", text.EscapeLine(s.ID), text.EscapeLine(s.Waiting))
	}
	summary := fmt.Sprintf("%d of %d voters %s up: ", h.VotersUp, h.Voters, isOrAre(h.VotersUp))
	switch {
	case h.MustStart > 0:
		summary += fmt.Sprintf("no quorum, so leases cannot be granted or renewed until %s %s up", text.Plural(h.MustStart, "more voter"), isOrAre(h.MustStart))
	case s.Leader == "":
		summary += "the cluster has no leader yet"
	case s.Waiting != "":
		summary += text.EscapeLine(s.Waiting)
	case h.MayFail == 0:
		summary += "cannot tolerate a failure"
	default:
		summary += "can tolerate " + text.Plural(h.MayFail, "failure")
	}
	separator := "; "
	for _, m := range s.Members {
		if m.Silent > 0 {
			summary += fmt.Sprintf("%s%s has been unreachable for %s", separator, text.EscapeLine(m.ID), text.FormatAge(m.Silent))
			separator = ", "
		} else if m.Problem != "" {
			summary += fmt.Sprintf("%s%s cannot serve its jobs (%s)", separator, text.EscapeLine(m.ID), text.EscapeLine(m.Problem))
			separator = ", "
		}
	}
	if s.Waiting != "" && s.Leader == "" {
		summary += "; " + text.EscapeLine(s.Waiting)
	}
	for _, w := range warningTexts(s) {
		summary += "; warning: " + w
	}
	return summary
}

// warningTexts returns one sentence for each kind of warning.
func warningTexts(s client.Status) (all []string) {
	if machine := s.CriticalMachine(); machine != "" {
		all = append(all, fmt.Sprintf("machine %s hosts a majority of the voters, so spread the replicas over more machines", text.EscapeLine(machine)))
	}
	countByKind := map[string]int{}
	for _, w := range s.Warnings {
		countByKind[w.Kind]++
	}
	for _, w := range s.Warnings {
		switch n := countByKind[w.Kind]; {
		case n == 1:
			all = append(all, text.EscapeLine(w.Text))
		case n > 1:
			all = append(all, fmt.Sprintf("%s (similar on %s)", text.EscapeLine(w.Text), text.Plural(n-1, "other node")))
		}
		delete(countByKind, w.Kind)
	}
	return all
}

// describeRoles lists the voters, the standbys and the leader.
func describeRoles(s client.Status) string {
	var voters, standbys []string
	for _, m := range s.Members {
		if m.Voter {
			voters = append(voters, text.EscapeLine(m.ID))
		} else {
			standbys = append(standbys, text.EscapeLine(m.ID))
		}
	}
	roles := "voters: " + strings.Join(voters, ", ")
	if len(standbys) > 0 {
		roles += "; standbys: " + strings.Join(standbys, ", ")
	}
	if s.Leader != "" {
		roles += "; leader: " + text.EscapeLine(s.Leader)
	}
	return roles
}

func isOrAre(n int) string {
	if n == 1 {
		return "is"
	}
	return "are"
}
