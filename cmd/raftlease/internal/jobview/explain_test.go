package jobview

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

func TestViews_SayThatARunWasAskedToStop(t *testing.T) {
	for reason, want := range map[string]bool{"": false, "canceled": true} {
		job := jobs.Status{Name: "export", Kind: jobs.KindCron, State: jobs.StateRunning, Blocking: true, Current: &jobs.Result{Error: reason}}
		var list, show strings.Builder
		WriteList(&list, []jobs.Status{job}, "", false, time.Now())
		WriteJob(&show, job, time.Now())
		for _, view := range []string{list.String(), show.String(), Explain(job)} {
			if strings.Contains(view, " to stop") != want {
				t.Errorf("a run with the error %q is shown as:\n%s", reason, view)
			}
		}
		if strings.Contains(show.String(), "jobs cancel") == want {
			t.Errorf("a run with the error %q has the wrong advice:\n%s", reason, &show)
		}
	}
}
