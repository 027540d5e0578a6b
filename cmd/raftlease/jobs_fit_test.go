package main

import (
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/jobs"
)

func TestWrapToWidth_KeepsEveryWordOfTheJobTables(t *testing.T) {
	const pod = "billing-worker-7d9f8c6b5d-x2k4p/1"
	now := time.Date(2026, 12, 24, 3, 0, 0, 0, time.UTC)
	run := jobs.Result{
		Outcome: "failed", ScheduledAt: now.Add(-time.Hour), Manual: true, Attempt: 2, Replica: pod, Started: now.Add(-time.Hour), Ended: now.Add(-time.Minute),
		Error: strings.Repeat("upload the report to warehouse.example.com:443: connection refused; ", 4) + "giving up",
	}
	job := jobs.Status{
		Name: "billing/invoices/europe-west", Kind: "cron", State: "retrying", Holder: pod, Schedule: "30 2 * * *", Zone: "Europe/Berlin", Next: now.Add(time.Hour),
		Conflict: "cron 30 2 * * * America/Argentina/Buenos_Aires", LastSuccess: &run, LastFailure: &run, Recent: []jobs.Result{run, {Outcome: "skipped", ScheduledAt: now}},
	}
	var list, show strings.Builder
	writeJobList(&list, []jobs.Status{job, {Name: "poller", State: "unheld"}}, "", now)
	writeJob(&show, job, now)
	for _, width := range []int{60, 80, 120, 1000} {
		for _, output := range []string{list.String(), show.String(), explainJob(job)} {
			lines := text.WrapToWidth(output, width)
			all := strings.Join(lines, "\n")
			if slices.ContainsFunc(lines, func(l string) bool { return utf8.RuneCountInString(l) > width }) {
				t.Errorf("a line is wider than %d columns:\n%s", width, all)
			}
			words := strings.Fields(all)
			for _, word := range strings.Fields(output) {
				if word != strings.ToUpper(word) && !slices.Contains(words, word) { // a heading becomes a label if its column moves
					t.Errorf("at %d columns %q is missing or broken:\n%s", width, word, all)
				}
			}
			if width == 1000 && len(lines) != strings.Count(strings.TrimSpace(output), "\n")+1 {
				t.Errorf("a table that fits was wrapped:\n%s", all)
			}
		}
	}
}
