package lease

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/slotmark"
)

const (
	firstLook = 20 * time.Millisecond

	// markLimit is how long a call with Job.NoWait waits for the holder to mark its slot. The time
	// for four calls of the store is added.
	markLimit = time.Second

	// farAhead is how far in the future a slot that blocks earlier ones may lie before Once
	// returns an error.
	farAhead = 24 * time.Hour
)

// errBegun ends the wait for a slot that another call has marked.
var errBegun = errors.New("the slot has already run")

// Once runs f for one slot of a schedule, unless that slot or a later one has already run on any
// replica. It holds the lease as [Run] does, and reports whether it called f. Use it with your own
// scheduler; [RunSchedule] includes one.
//
// slot is the scheduled time, such as the full hour that a report covers, and not the current time.
// All replicas must compute the same slots. Once records the slots in the lease's data, which
// persists while the lease is free. The store must therefore be a [DataStore] and an [Inspector],
// and nothing else may write data to this lease. A [DataStore.Put] of other data with the grant that
// f receives returns [ErrInvalid]. Package jobs has checkpoints for scheduled runs.
//
// By default, f is called at most once per slot, regardless of crashes, wrong clocks and the number
// of replicas, because Once records the slot before it calls f. The slot does not run again if f
// fails or is interrupted, if its process dies, or if the lease is lost just before f starts. A
// concurrent call returns as soon as it sees that the slot is recorded.
//
// With [Job.UntilSuccess], Once records the slot only after f has succeeded ([OutcomeSucceeded]). A
// concurrent call waits for the lease, and runs the slot if the earlier run did not succeed. A call
// whose own run does not succeed returns, and leaves the slot to the next call.
//
// A slot that ran early, for example on a replica whose clock is ahead, does not block the slots
// before it and does not run again when it is due. [HoldSkipped] reports this, and any other slot
// that is known to have been missed. A future slot does block earlier ones if an older version of
// raftlease recorded it, or if the caller's clock is behind. If such a slot is more than a day
// ahead, Once returns [ErrInvalid]. To forget all recorded slots, write empty data with
// [DataStore.Put].
func Once(ctx context.Context, store Store, job Job, slot time.Time, f func(context.Context, Grant) error) (ran bool, err error) {
	o := &once{slot: slot}
	e := o.run(ctx, store, job, f)
	return o.ran, cmp.Or(e.err, o.blocked)
}

// once is one call for one slot.
type once struct {
	slot     time.Time
	schedule Schedule // nil outside RunSchedule

	*runner
	data  DataStore
	read  Inspector
	until time.Time // end of Job.MaxWait; zero for no limit

	ran     bool  // the function was called
	settled bool  // the slot is not open any more
	blocked error // the slot is blocked by one far in the future
}

// run does the work of Once.
func (o *once) run(ctx context.Context, store Store, job Job, f func(context.Context, Grant) error) end {
	var err error
	if o.runner, err = newRunner(store, job, f); err != nil {
		return end{err: err}
	}
	defer o.close()
	o.events.slot = o.slot
	attempts := o.f
	o.f = func(ctx context.Context, g Grant) error { return o.work(ctx, g, attempts) }
	limit := markLimit
	if !job.Disabled {
		early, cancel := o.job.early(ctx)
		defer cancel()
		o.until = o.job.waitsUntil()
		asked := time.Now()
		// Read without the lease first: most replicas arrive after the slot has run.
		if err = o.on(store); err == nil {
			err = o.job.call(early, o.look)
		}
		if o.settled {
			return end{}
		}
		if errors.Is(err, ErrInvalid) || err != nil && early.Err() != nil {
			return end{err: fmt.Errorf("run once under lease %q: %w", job.Name, err)}
		}
		limit += 4 * time.Since(asked)
		if o.job.MaxWait > 0 {
			o.job.MaxWait = max(time.Until(o.until), 1)
		}
		o.pointless = o.settledElsewhere
	}
	e := o.runner.run(ctx)
	if !o.ran && job.NoWait && errors.Is(e.err, ErrHeld) { // the holder may be about to mark this slot
		marking, cancel := context.WithTimeout(ctx, min(limit, time.Until(o.until)))
		defer cancel()
		if o.settledElsewhere(marking) {
			e.err = errBegun
		}
	}
	if errors.Is(e.err, errBegun) {
		return end{}
	}
	return e
}

// on sets the store and validates the arguments.
func (o *once) on(s Store) error {
	var f Faults
	var canPut, canGet bool
	o.data, canPut = s.(DataStore)
	o.read, canGet = s.(Inspector)
	if !canPut || !canGet {
		f.Add("store", fmt.Sprintf("a %T", s), "a store that implements lease.DataStore and lease.Inspector")
	}
	if o.job.Slots != 0 {
		f.Add("Slots", o.job.Slots, "0, because a scheduled run has one holder")
	}
	if !o.slot.After(time.Time{}) || o.slot.UTC().Year() > 9999 {
		f.Add("slot", o.slot, "a non-zero scheduled time before the year 10000")
	}
	return f.Err()
}

// mark reads the mark from the store.
func (o *once) mark(ctx context.Context) (slotmark.Mark, error) {
	r, err := o.read.Get(ctx, o.job.Name)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return slotmark.Mark{}, err
	}
	m, ok := slotmark.ParseMark(r.Data)
	if !ok {
		var f Faults
		f.Add("data", string(r.Data), "data written by lease.Once or lease.RunSchedule; store other data under a different lease name")
		return m, f.Err()
	}
	return m, nil
}

// look reads the mark and sets o.settled.
func (o *once) look(ctx context.Context) error {
	m, err := o.mark(ctx)
	if err == nil {
		o.judge(m)
	}
	return err
}

// judge sets o.settled if the slot is not open in m, and reports a skipped slot.
func (o *once) judge(m slotmark.Mark) {
	now := o.job.now()
	if o.settled || m.Open(o.slot, now) {
		return
	}
	o.settled = true
	why := m.Skipped(o.slot, now)
	if why == nil {
		return
	}
	o.skip(o.slot, why)
	if m.Latest.After(o.slot) && m.Latest.Sub(now) > farAhead {
		o.blocked = fmt.Errorf("run once under lease %q: %w: %w", o.job.Name, ErrInvalid, why)
	}
}

// skip reports that slot did not run.
func (o *once) skip(slot time.Time, why error) {
	o.events.add(HoldEvent{Kind: HoldSkipped, Grant: Grant{Name: o.job.Name, Owner: o.job.Owner, TTL: o.job.TTL}, Slot: slot, Err: why})
}

// settledElsewhere waits until another call has marked the slot. It returns false if ctx ends first.
func (o *once) settledElsewhere(ctx context.Context) bool {
	for pause := firstLook; !o.settled && sleep(ctx, pause); pause = min(2*pause, o.job.Poll) {
		_ = o.job.call(ctx, o.look) // the acquire reports a store that does not answer
	}
	return o.settled
}

// work runs under the lease. It calls f if the slot is open, and marks the slot before or after that.
func (o *once) work(ctx context.Context, g Grant, f func(context.Context, Grant) error) error {
	m, err := o.begin(ctx, g)
	if o.settled || err != nil {
		o.job.AtLeast = 0 // nothing has run, and another replica may still run the slot
		o.returnBy = o.until
		return err
	}
	o.ran = true
	g.marked = !o.job.Disabled
	err = f(ctx, g)
	o.repair(ctx, g, m)
	if o.result.outcome == OutcomeInterrupted {
		o.events.add(HoldEvent{Kind: HoldInterrupted, Grant: g.WithMargin(0), Err: context.Cause(ctx)})
	}
	if !o.job.UntilSuccess {
		return err
	}
	if o.result.outcome != OutcomeSucceeded {
		o.job.AtLeast = 0 // the next attempt must not wait
		return err
	}
	if err = o.put(ctx, g, m, o.slot); err != nil && ctx.Err() != nil { // a shutdown must not discard a success
		last, cancel := beyond(ctx, o.job.ReleaseTimeout)
		defer cancel()
		err = o.put(last, g, m, o.slot)
	}
	if o.settled = err == nil; !o.settled {
		err = fmt.Errorf("record the success of slot %s, which may therefore run again: %w", slotmark.Stamp(o.slot), err)
		o.events.add(HoldEvent{Kind: HoldFailed, Grant: g.WithMargin(0), Err: err})
	}
	return err
}

// repair stores m again if the function has replaced it with other data, which would end the schedule
// on all replicas. CheckPut cannot prevent that for a grant rebuilt from its token, as by "raftlease put".
func (o *once) repair(ctx context.Context, g Grant, m slotmark.Mark) {
	if o.job.Disabled || g.Check() != nil {
		return
	}
	ctx, cancel := beyond(ctx, o.job.callTimeout())
	defer cancel()
	if _, err := o.mark(ctx); errors.Is(err, ErrInvalid) {
		err = errors.Join(err, o.data.Put(ctx, g, m.Encode()))
		o.events.add(HoldEvent{Kind: HoldFailed, Grant: g.WithMargin(0), Err: fmt.Errorf("discard the data that the run wrote over its schedule: %w", err)})
	}
}

// moveToLatest replaces the slot if a later one became due while this call waited (Job.Latest).
func (o *once) moveToLatest(m slotmark.Mark) {
	latest := o.job.Latest(o.slot)
	if !latest.After(o.slot) {
		return
	}
	if o.schedule == nil || m.Before(latest).IsZero() { // otherwise put reports all missed slots
		o.skip(o.slot, fmt.Errorf("slot %s does not run because the later slot %s is due", slotmark.Stamp(o.slot), slotmark.Stamp(latest)))
	}
	o.slot = latest
	o.events.setSlot(latest)
	if o.schedule != nil && o.job.Retry != nil {
		o.job.nextSlot = o.schedule(latest)
	}
	o.judge(m)
}

// begin reads the mark under the lease and, if the slot is open, writes what must be stored before
// the function is called. It returns the mark that is then stored.
func (o *once) begin(ctx context.Context, g Grant) (m slotmark.Mark, err error) {
	if o.job.Disabled {
		return m, nil
	}
	if !o.until.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, o.until)
		defer cancel()
	}
	err = o.job.retry(ctx, func(ctx context.Context) (err error) {
		m, err = o.mark(ctx)
		return err
	})
	if err == nil {
		o.judge(m)
	}
	if err == nil && !o.settled && o.job.Latest != nil {
		o.moveToLatest(m)
	}
	switch {
	case err != nil || o.settled:
	case !o.job.UntilSuccess:
		err = o.put(ctx, g, m, o.slot)
		m = m.With(o.slot)
	case m.Latest.IsZero():
		// RunSchedule catches up only on a job that has a mark. Without one, a restart of all
		// replicas would drop an unfinished first run.
		err = o.put(ctx, g, m, o.slot.Add(-1))
		m = m.With(o.slot.Add(-1))
	}
	if !o.settled && err == nil {
		return m, g.Check() // the answer may have arrived after the end of the grant
	}
	if ctx.Err() != nil && err != nil {
		err = fmt.Errorf("record the slot: %w; last error: %w", context.Cause(ctx), err)
	}
	return m, err
}

// put stores m with slot added. It reports the slots of the schedule that this passes over, so
// that exactly one replica reports them.
func (o *once) put(ctx context.Context, g Grant, m slotmark.Mark, slot time.Time) error {
	if o.job.Disabled {
		return nil
	}
	data := m.With(slot).Encode()
	err := o.job.retry(ctx, func(ctx context.Context) error { return o.data.Put(ctx, g, data) })
	if previous := m.Before(slot); err == nil && o.schedule != nil && !previous.IsZero() {
		if missed := o.schedule(previous.Local()); !missed.IsZero() && missed.Before(slot) {
			o.skip(missed, fmt.Errorf("the slots from %s up to but excluding %s were missed; only the latest missed slot runs", slotmark.Stamp(missed), slotmark.Stamp(slot)))
		}
	}
	return err
}
