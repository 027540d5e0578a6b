package jobs

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"
)

const (
	logPatience   = time.Second
	maxLogBacklog = 4096
)

// impatientHandler keeps a log that blocks from blocking the jobs. They log while their leases are being renewed, so they would
// otherwise be kept from all replicas. It waits up to logPatience for a line, and not at all while an earlier line is late.
// Late lines are written when the log continues, in any order; beyond maxLogBacklog, they are only counted.
type impatientHandler struct {
	slog.Handler
	backlog *logBacklog
}

type logBacklog struct{ late, dropped atomic.Int64 }

func (h impatientHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return impatientHandler{h.Handler.WithAttrs(attrs), h.backlog}
}

func (h impatientHandler) WithGroup(name string) slog.Handler {
	return impatientHandler{h.Handler.WithGroup(name), h.backlog}
}

func (h impatientHandler) Handle(ctx context.Context, line slog.Record) error {
	late := h.backlog.late.Load()
	if late >= maxLogBacklog {
		h.backlog.dropped.Add(1)
		return nil
	}
	line = line.Clone()
	if dropped := h.backlog.dropped.Swap(0); dropped > 0 {
		line.Add("droppedLines", dropped)
	}
	written, abandoned := make(chan error), make(chan struct{})
	go func() { // nothing can wait for this goroutine, because a blocked write cannot be canceled
		select {
		case written <- h.Handler.Handle(ctx, line):
		case <-abandoned:
			h.backlog.late.Add(-1)
		}
	}()
	if late == 0 {
		select {
		case err := <-written:
			return err
		case <-time.After(logPatience):
		}
	}
	h.backlog.late.Add(1)
	close(abandoned)
	return nil
}
