package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"sync"

	"github.com/raftlease/raftlease/jobs"
)

// tickets stands for your server. It gives out rising numbers from its memory, so two active
// replicas would give out the same number twice.
type tickets struct {
	active context.Context // ends when this replica begins to step down
	run    *jobs.Run

	issuing sync.Mutex // held while a number is saved, so that the numbers are saved in order
	used    uint64     // the highest number that may have been saved

	mu      sync.Mutex
	latest  uint64        // the highest number that has certainly been saved
	changed chan struct{} // closed and replaced when latest changes
}

// startTickets runs whenever this replica has acquired the lease. It returns the routes of a server
// that continues after the last saved number. That server has no goroutines, so there is nothing to stop.
func startTickets(active context.Context, run *jobs.Run) (handler http.Handler, stop func(), err error) {
	t := &tickets{active: active, run: run, changed: make(chan struct{})}
	if saved := run.LastCheckpoint(); len(saved) > 0 {
		number, err := strconv.ParseUint(string(saved), 10, 64)
		if err != nil {
			return nil, nil, fmt.Errorf("read the last ticket from the checkpoint: %w", err)
		}
		t.used, t.latest = number, number
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /tickets", t.issueTicket)
	mux.HandleFunc("GET /events", t.streamTickets)
	return mux, nil, nil
}

// issueTicket responds with the next number. The body names the customer, for the log.
func (t *tickets) issueTicket(w http.ResponseWriter, req *http.Request) {
	customer, _ := io.ReadAll(io.LimitReader(req.Body, 100)) // the replica has it in memory
	slog.Info("issuing a ticket", "customer", string(customer))
	number, err := t.saveNext(req.Context())
	if err != nil {
		slog.Warn("cannot save the ticket", "err", err)
		http.Error(w, "the ticket may not have been saved", http.StatusInternalServerError)
		return
	}
	fmt.Fprintln(w, number)
}

// saveNext saves the next number, and returns it. The store refuses the checkpoint of a former
// holder, so a replica that wakes from a freeze cannot give out its successor's numbers.
func (t *tickets) saveNext(ctx context.Context) (uint64, error) {
	t.issuing.Lock()
	defer t.issuing.Unlock()
	t.used++ // also if the checkpoint fails, because it may have been saved all the same
	if err := t.run.Checkpoint(ctx, strconv.AppendUint(nil, t.used, 10)); err != nil {
		return 0, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	close(t.changed)
	t.latest, t.changed = t.used, make(chan struct{})
	return t.used, nil
}

// streamTickets sends the latest number as a server-sent event, at once and after each change.
func (t *tickets) streamTickets(w http.ResponseWriter, req *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // otherwise nginx keeps the events back
	if req.Method == http.MethodHead {
		return // a stream would block the client's next request on this connection
	}
	for {
		t.mu.Lock()
		latest, changed := t.latest, t.changed
		t.mu.Unlock()
		fmt.Fprintf(w, "data: %d\n\n", latest)
		if err := http.NewResponseController(w).Flush(); err != nil {
			return
		}
		select {
		case <-changed:
		case <-req.Context().Done():
			return
		case <-t.active.Done(): // otherwise the stream would delay the next holder by the grace
			return
		}
	}
}
