package jobs_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/jobs"
)

// A loop gets no time to finish at a shutdown, so one that hangs delays Close by only DrainTimeout, which is 10 s.
func TestShutdown_AHungLoopDelaysCloseByOnlyTheDrainTimeout(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		node := c.Leader()
		started, end, result := make(chan struct{}), make(chan struct{}), make(chan error)
		r := jobs.New(node, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
		r.Loop("loop", func(context.Context, *jobs.Run) error {
			close(started)
			<-end
			return nil
		})
		go func() { result <- r.Run(t.Context()) }()
		<-started
		began := time.Now()
		err := node.Close()
		if took := time.Since(began); err != nil || took < 10*time.Second || took > 11*time.Second {
			t.Errorf("Close took %v, want 10 to 11 s: %v", took, err)
		}
		close(end)
		<-result
	})
}
