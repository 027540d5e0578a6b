package main

import (
	"context"
	"database/sql"
	"log/slog"
	"strconv"
	"time"

	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/jobs"
)

const (
	ttl            = 6 * time.Second
	invoicesPerRun = 30
	marks          = fence.Table("fence_marks")
)

// worker is the background work of the service.
type worker struct{ db *sql.DB }

func (w worker) newRunner(store jobs.Store) *jobs.Runner {
	r := jobs.New(store, jobs.Config{TTL: ttl})
	r.Startup("migrate", "v1", w.migrate)
	r.Loop("poller", w.poll)
	r.Loop("shipping", w.poll)
	r.Cron("report", *schedule, func(ctx context.Context, run *jobs.Run) error { return w.write(ctx, run, 0) })
	r.Cron("invoices", *schedule, w.writeInvoices, jobs.Options{Restartable: true})
	return r
}

// write records one piece of work, unless the fence rejects the run's token.
func (w worker) write(ctx context.Context, run *jobs.Run, item int) error {
	tx, err := w.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := marks.Check(ctx, tx, run.Grant.Name, run.Grant.Token); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, "INSERT INTO work (job, item) VALUES ($1, $2)", run.Name, item); err != nil {
		return err
	}
	return tx.Commit()
}

func (w worker) migrate(ctx context.Context, run *jobs.Run) error {
	slog.Info("migrating")
	for _, text := range []string{"CREATE TABLE work (id serial, job text, item integer)", marks.Create()} {
		if _, err := w.db.ExecContext(ctx, text); err != nil {
			return err
		}
	}
	return w.write(ctx, run, 0)
}

func (w worker) poll(ctx context.Context, run *jobs.Run) error {
	log := slog.With("lease", run.Grant.Name, "token", run.Grant.Token)
	defer log.Info("stopped")
	for tick := time.Tick(250 * time.Millisecond); ; {
		now, left := time.Now(), run.Grant.Remaining()
		if err := w.write(ctx, run, 0); err != nil {
			return err
		}
		log.Info("working", "from", now, "until", now.Add(left))
		select {
		case <-tick:
		case <-ctx.Done():
			return nil
		}
	}
}

// writeInvoices continues at its checkpoint. It logs an invoice only after its checkpoint, so a test that has seen the
// last one before the pause can interrupt the run without repeating an invoice.
func (w worker) writeInvoices(ctx context.Context, run *jobs.Run) error {
	written, _ := strconv.Atoi(string(run.LastCheckpoint())) // 0 without a checkpoint
	for written < invoicesPerRun {
		if written == *pauseAt {
			<-ctx.Done()
			return ctx.Err()
		}
		written++
		if err := w.write(ctx, run, written); err != nil {
			return err
		}
		if err := run.Checkpoint(ctx, []byte(strconv.Itoa(written))); err != nil {
			return err
		}
		slog.Info("invoice written", "night", run.ScheduledAt.Format(time.RFC3339), "number", written, "token", run.Grant.Token)
	}
	return nil
}
