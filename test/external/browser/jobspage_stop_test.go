package browser

import (
	"context"
	"errors"
	"testing"

	"github.com/raftlease/raftlease/jobs"
)

func TestPages_ARunThatIsSlowToStopShowsTheRequest(t *testing.T) {
	s, onEach := openBothPages(t)
	results := make(chan error, 1)
	defer close(results)
	s.startCron(t, "export", func(context.Context, *jobs.Run) error { return <-results })
	check(t, jobs.Trigger(t.Context(), s.Store, "export"))
	s.awaitJob(t, "export", "runs", func(j jobs.Status) bool { return j.Current != nil && j.Current.Error == "" })
	check(t, jobs.Cancel(t.Context(), s.Store, "export"))
	const note = "An operator has asked the run to stop."
	onEach(func(b tab) {
		b.awaitText("[data-job=export]", "running", note)
		b.openJob("export")
		b.awaitText("#side", note)
		b.wantNoText("#side", "Cancel", "jobs cancel")
		b.checkLayout("stopping")
	})

	results <- errors.New("see \x1b]8;;https://docs.example/E501\x1b\\rule E501\x1b]8;;\x1b\\ for details")
	s.awaitJob(t, "export", "has stopped", func(j jobs.Status) bool { return j.Current == nil })
	onEach(func(b tab) {
		b.openJob("export")
		b.awaitText("#side .error", "see rule E501 for details") // without the codes of a terminal's hyperlink
		b.wantNoText("body", note)
	})
}
