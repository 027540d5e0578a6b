package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/raftlease/raftlease/bench/load"
)

// table returns r as Markdown.
func (r report) table() string {
	var b strings.Builder
	var versions []string
	for _, s := range r.Systems {
		if !slices.Contains(versions, s.Version) {
			versions = append(versions, s.Version)
		}
		if s.LeaderChanges > 0 {
			fmt.Fprintf(&b, "\n**%s: the leader changed in %s. Measure again.**\n", s.title, plural(s.LeaderChanges, "round"))
		}
	}
	fmt.Fprintf(&b, "\nAcquire · renew (p50 in ms) · calls of all kinds a second:\n\n%s", r.grid(func(s systemResults, i int) string {
		m := s.Medians[i]
		return fmt.Sprintf("%v · %v · %s", m.Acquire.P50, m.Renew.P50, formatThousands(m.PerSecond))
	}))
	fmt.Fprintf(&b, "\nAcquire · renew (p99 in ms) · calls a second in the slowest and the fastest round:\n\n%s", r.grid(func(s systemResults, i int) string {
		lowest, highest := s.valueRange(i, perSecond)
		return fmt.Sprintf("%v · %v · %s to %s", s.Medians[i].Acquire.P99, s.Medians[i].Renew.P99, formatThousands(lowest), formatThousands(highest))
	}))
	return fmt.Sprintf("%s.\n%s\n%s.\n%s", describeWorkload(), r.describeConditions(), strings.Join(versions, ", "), &b)
}

// grid returns a table with a row for each system and a column for each number of workers.
func (r report) grid(cell func(s systemResults, i int) string) string {
	text := "| |"
	for _, n := range r.Workers {
		text += " " + plural(n, "worker") + " |"
	}
	text += "\n|---|" + strings.Repeat("---|", len(r.Workers)) + "\n"
	for _, s := range r.Systems {
		text += "| " + s.label() + " |"
		for i := range r.Workers {
			text += " " + cell(s, i) + " |"
		}
		text += "\n"
	}
	return text
}

func describeWorkload() string {
	return fmt.Sprintf("Acquire, %d renewals and release over %s names, with durable settings", load.Renewals, formatThousands(load.Names))
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// formatThousands formats 12345.6 as 12,346.
func formatThousands(v float64) string {
	text := fmt.Sprintf("%.0f", v)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
