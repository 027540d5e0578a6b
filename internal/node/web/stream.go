package web

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	heartbeatInterval = time.Second            // between two messages when nothing happens
	batchDelay        = 100 * time.Millisecond // how long to wait for more events before sending a message
	writeTimeout      = 10 * time.Second       // limit for writing one message, so that a suspended browser is disconnected
)

// serveStream sends server-sent events: a snapshot first, then updates, and at least one message per second.
// With ?after=ID it resumes after the message with that ID, if this process sent it and still has the later
// events.
func (h *handler) serveStream(w http.ResponseWriter, r *http.Request) {
	if err := stopError(h.node); err != nil {
		writeProbeResponse(w, err)
		return
	}
	ctx, cancel := h.shutdownNotifier.requestContext(r)
	defer cancel()
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no") // disables buffering in proxies such as nginx
	process, number, _ := strings.Cut(r.URL.Query().Get("after"), "-")
	after, err := strconv.ParseUint(number, 10, 64)
	canResume := err == nil && process == h.processID
	controller := http.NewResponseController(w)
	defer func() { _ = controller.SetWriteDeadline(time.Time{}) }() // ignored for the reasons below
	for {
		began := time.Now()
		// Ignore the error: either w does not support deadlines, or it is closed and the write will fail.
		_ = controller.SetWriteDeadline(time.Now().Add(writeTimeout))
		changed, err := h.sendMessage(w, &after, canResume)
		if err == nil {
			err = controller.Flush()
		}
		if err != nil {
			return
		}
		canResume = true
		// Query the leader only after sending, so that an unreachable leader does not delay the message. The result
		// appears as events in the next message. If there is no leader, there is nothing to add, so the error is
		// ignored.
		_, _ = h.node.QueryLeader(ctx, nil)
		next := time.NewTimer(heartbeatInterval - min(time.Since(began), heartbeatInterval/2))
		select {
		case <-changed:
			next.Reset(batchDelay)
			select {
			case <-next.C:
			case <-ctx.Done():
			}
		case <-next.C:
		case <-ctx.Done():
		case <-h.node.Done():
		}
		next.Stop()
		if ctx.Err() != nil || stopError(h.node) != nil {
			return
		}
	}
}

// sendMessage writes one message: an update with the events after number *after, or a snapshot if the stream cannot
// resume there. It advances *after, and returns a channel that is closed when there are more events.
func (h *handler) sendMessage(w io.Writer, after *uint64, canResume bool) (changed <-chan struct{}, err error) {
	events, changed, ok := h.node.Since(*after)
	if canResume && ok {
		if len(events) > 0 {
			*after = events[len(events)-1].Number
		}
		text, err := json.Marshal(newUpdate(h.node.Status(), events))
		if err != nil {
			return nil, err
		}
		_, err = fmt.Fprintf(w, "id: %s-%d\ndata: %s\n\n", h.processID, *after, text)
		return changed, err
	}
	p := h.node.Present()
	*after = p.Number
	fmt.Fprintf(w, "id: %s-%d\ndata: ", h.processID, *after)
	if err := writeSnapshot(w, h.node.Status(), p); err != nil {
		return nil, err
	}
	_, err = io.WriteString(w, "\n\n")
	return alreadyClosed, err
}

// alreadyClosed is a closed channel. sendMessage returns it after a snapshot, because there may already be more events.
var alreadyClosed = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()
