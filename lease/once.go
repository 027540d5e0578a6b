package lease

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// onceMark opens the data that Once keeps with a name; the slot follows.
const onceMark = "raftlease-once/1 "

const (
	firstLook = 20 * time.Millisecond
	markLimit = time.Second // for a holder to mark its slot, with Job.NoWait

	// farAhead is by how much a slot that was begun may lie in the future. With a later one a
	// clock is wrong, and the job would not run again for as long, without a word.
	farAhead = 24 * time.Hour
)

// errBegun ends the wait for a slot that another call has begun.
var errBegun = errors.New("the slot was begun")

// Once runs f under the lease of job, as Run does, unless a call of Once has begun
// this slot or a later slot of the same lease before. It returns whether f was
// called. A slot is a time of the schedule, such as the hour of a report, and not a
// reading of a clock: all replicas have to use the same slots, and slots only rise.
//
// A call that comes while another one begins the slot returns as soon as that is known,
// and does not wait for the end of f there.
//
// f is called at most once for a slot, with any number of replicas, wrong clocks
// and crashes: Once marks the slot in the lease's data, with the grant's token,
// before it calls f. The slot is not run again when f returns an error or its
// process dies, when the lease is lost right after the mark, nor when a later slot
// was run first. For work that has to be done at least once, record the progress in
// the data of another lease, or beside the work's results.
//
// The store has to be a DataStore and an Inspector. The name can have no other data
// than the mark, which stays when the name is free. A slot in the future blocks all slots
// before it. If it is more than a day ahead, by a wrong clock or by mistake, calls for them return
// ErrInvalid; to undo that, put empty data.
func Once(ctx context.Context, store Store, job Job, slot time.Time, f func(context.Context, Grant) error) (ran bool, err error) {
	ran, e := runOnce(ctx, store, job, slot, f)
	return ran, e.err
}

func runOnce(ctx context.Context, store Store, job Job, slot time.Time, f func(context.Context, Grant) error) (ran bool, e end) {
	f = job.retrying(f)
	o := &once{slot: slot}
	var r *runner
	r, err := newRunner(store, job, func(ctx context.Context, g Grant) error {
		if done, err := o.begin(ctx, g); done || err != nil {
			r.job.AtLeast = 0 // nothing has run, and another replica may still run the slot
			r.returnBy = o.until
			return err
		}
		ran = true
		return f(ctx, g)
	})
	if err != nil {
		return false, end{err: err}
	}
	defer r.close()
	o.job = r.job
	if !job.Disabled {
		early, cancel := r.job.early(ctx)
		defer cancel()
		o.until = r.job.waitsUntil()
		// Not under the lease: most replicas come when the slot has been run.
		done, err := o.look(early, store)
		if done || errors.Is(err, ErrInvalid) || err != nil && early.Err() != nil {
			return false, end{err: err}
		}
		if r.job.MaxWait > 0 {
			r.job.MaxWait = max(time.Until(o.until), 1)
		}
		r.pointless = o.begunElsewhere
	}
	e = r.run(ctx)
	if !ran && job.NoWait && errors.Is(e.err, ErrHeld) { // perhaps for this slot, which is about to be marked
		marking, cancel := context.WithTimeout(ctx, min(markLimit, time.Until(o.until)))
		defer cancel()
		if o.begunElsewhere(marking) {
			e.err = errBegun
		}
	}
	if errors.Is(e.err, errBegun) {
		return false, end{}
	}
	return ran, e
}

// begunElsewhere waits until another call has begun the slot. It returns false when ctx ended first.
func (o *once) begunElsewhere(ctx context.Context) bool {
	for pause := firstLook; sleep(ctx, pause); pause = min(2*pause, o.job.Poll) {
		done := false
		err := o.job.call(ctx, func(ctx context.Context) (err error) {
			done, err = o.done(ctx)
			return err
		})
		if done && err == nil {
			return true
		}
	}
	return false
}

// once is one slot of one lease.
type once struct {
	data  DataStore
	read  Inspector
	job   Job
	slot  time.Time
	until time.Time // the slot has to be marked; zero for no limit
}

// look reports whether the slot is done, as far as s can say.
func (o *once) look(ctx context.Context, s Store) (done bool, err error) {
	if err = o.on(s); err == nil {
		err = o.job.call(ctx, func(ctx context.Context) (err error) {
			done, err = o.done(ctx)
			return err
		})
	}
	if err != nil {
		err = fmt.Errorf("run once under lease %q: %w", o.job.Name, err)
	}
	return done, err
}

// on sets the store, if it can do this.
func (o *once) on(s Store) error {
	var f Faults
	var canPut, canGet bool
	o.data, canPut = s.(DataStore)
	o.read, canGet = s.(Inspector)
	if !canPut || !canGet {
		f.Add("store", fmt.Sprintf("a %T", s), "a store that is a lease.DataStore and a lease.Inspector")
	}
	if o.job.Slots != 0 {
		f.Add("Slots", o.job.Slots, "0: one holder runs a slot of the schedule")
	}
	if o.slot.IsZero() || o.slot.Year() > 9999 {
		f.Add("slot", o.slot, "a time of the schedule, before the year 10000")
	}
	return f.Err()
}

// mark returns the latest slot that was begun, or the zero time when none was.
func (o *once) mark(ctx context.Context) (time.Time, error) {
	r, err := o.read.Get(ctx, o.job.Name)
	if errors.Is(err, ErrNotFound) || err == nil && len(r.Data) == 0 {
		return time.Time{}, nil
	}
	if err != nil {
		return time.Time{}, err
	}
	text, ok := strings.CutPrefix(string(r.Data), onceMark)
	mark, bad := time.Parse(time.RFC3339Nano, text)
	if !ok || bad != nil {
		var f Faults
		f.Add("data", string(r.Data), "a mark of lease.Once; keep other data under another name")
		return time.Time{}, f.Err()
	}
	return mark, nil
}

// done reports whether this slot or a later one was begun.
func (o *once) done(ctx context.Context) (bool, error) {
	mark, err := o.mark(ctx)
	if err != nil || mark.IsZero() {
		return false, err
	}
	if mark.After(o.slot) && time.Until(mark) > farAhead {
		var f Faults
		f.Add("slot", o.slot, fmt.Sprintf("one after %v, which was begun although it is still to come: by a wrong clock or by mistake; "+
			"to undo that, put empty data with the lease", mark))
		return false, f.Err()
	}
	return !mark.Before(o.slot), nil
}

// begin marks the slot, unless it is done.
func (o *once) begin(ctx context.Context, g Grant) (done bool, err error) {
	if o.job.Disabled {
		return false, nil
	}
	if !o.until.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, o.until)
		defer cancel()
	}
	err = o.job.retry(ctx, func(ctx context.Context) (err error) {
		done, err = o.done(ctx)
		return err
	})
	if !done && err == nil {
		mark := []byte(onceMark + o.slot.UTC().Format(time.RFC3339Nano))
		err = o.job.retry(ctx, func(ctx context.Context) error { return o.data.Put(ctx, g, mark) })
	}
	if !done && err == nil {
		return false, g.Check() // the answer may have come after the end of the grant
	}
	if ctx.Err() != nil && err != nil {
		err = fmt.Errorf("mark the slot: %w; last answer: %w", context.Cause(ctx), err)
	}
	return done, err
}
