package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

const (
	spikeFactor   = 4                      // times the capacity
	spikeDeadline = 500 * time.Millisecond // of each request, for its wait and its work
)

// spike is a load of requests that arrive at random times, whether or not earlier ones have ended.
type spike struct {
	Permits int           // 0 for a lock
	Work    time.Duration // under each grant
	MaxWait time.Duration // 0 if only the deadline limits the wait
}

// spikes are the columns of the table. Each can serve 50 requests per second. Systems without a semaphore stop after the locks.
var spikes = []spike{
	{Work: 20 * time.Millisecond},
	{Work: 20 * time.Millisecond, MaxWait: 300 * time.Millisecond},
	{Permits: 5, Work: 100 * time.Millisecond},
	{Permits: 5, Work: 100 * time.Millisecond, MaxWait: 300 * time.Millisecond},
}

func (s spike) String() string {
	text := fmt.Sprintf("a lock of %d ms", s.Work.Milliseconds())
	if s.Permits > 0 {
		text = fmt.Sprintf("%s of %d ms", plural(s.Permits, "permit"), s.Work.Milliseconds())
	}
	if s.MaxWait > 0 {
		return fmt.Sprintf("%s, wait of at most %d ms", text, s.MaxWait.Milliseconds())
	}
	return text + ", only the deadline"
}

func (t turn) measureSpikes(ctx context.Context) (o turnResult, err error) {
	c, err := findContender(limitingContenders, t.System)
	if err != nil {
		return o, err
	}
	err = c.run(ctx, t.Dir, func(connect connectors) error {
		for _, s := range t.Spikes {
			if s.Permits > 0 && !c.hasPermits {
				break
			}
			share, err := s.measure(ctx, connect.contended, t.Duration)
			if err != nil {
				return fmt.Errorf("measure %s with %v: %w", c.name, s, err)
			}
			o.Served = append(o.Served, share)
		}
		return nil
	})
	return o, err
}

// measure returns the share of the capacity that is served during d, after a warm-up of half as long. A request is served
// if its work ends before its deadline.
func (s spike) measure(ctx context.Context, connect newCaller, d time.Duration) (float64, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	slots := max(s.Permits, 1)
	capacity := float64(slots) / s.Work.Seconds()
	var pools [members]callerPool
	for i := range pools {
		pools[i].connect = func() (withLock, error) { return connect(ctx, i, s.Permits) }
		// Twice the requests that a replica has on average, so that connecting is not measured.
		if err := pools[i].fill(int(2 * spikeFactor * capacity * spikeDeadline.Seconds() / members)); err != nil {
			return 0, err
		}
	}
	next := time.Now()
	start := next.Add(d / 2)
	end := start.Add(d)
	var served, holders atomic.Int64
	serve := func(locked withLock) error {
		arrived := time.Now()
		request, endRequest := context.WithTimeout(ctx, spikeDeadline)
		defer endRequest()
		err := locked(request, s.MaxWait, func() {
			if holders.Add(1) > int64(slots) {
				cancel(errors.New("too many holders"))
			}
			defer holders.Add(-1)
			select {
			case <-request.Done():
			case <-time.After(s.Work):
				if now := time.Now(); now.After(start) && now.Before(end) && request.Err() == nil {
					served.Add(1)
				}
			}
		})
		if time.Since(arrived) >= cmp.Or(s.MaxWait, spikeDeadline)*9/10 { // a server may notice the limit a little earlier
			return nil
		}
		return err
	}
	var requests sync.WaitGroup
	for next.Before(end) && ctx.Err() == nil {
		time.Sleep(time.Until(next)) // a late wake-up does not reduce the load
		next = next.Add(time.Duration(rand.ExpFloat64() / (spikeFactor * capacity) * float64(time.Second)))
		requests.Go(func() {
			if err := pools[rand.N(members)].use(serve); err != nil {
				cancel(err)
			}
		})
	}
	requests.Wait()
	return float64(served.Load()) / d.Seconds() / capacity, context.Cause(ctx)
}

// callerPool gives each request of a replica a caller of its own, because concurrent requests cannot share an etcd session.
type callerPool struct {
	connect func() (withLock, error)

	mu   sync.Mutex
	idle []withLock
}

// fill adds n idle callers.
func (p *callerPool) fill(n int) error {
	for range n {
		caller, err := p.connect()
		if err != nil {
			return err
		}
		p.put(caller)
	}
	return nil
}

// use calls f with an idle caller, or with a new one if there is none.
func (p *callerPool) use(f func(withLock) error) error {
	caller, err := p.take()
	if err != nil {
		return err
	}
	defer p.put(caller)
	return f(caller)
}

func (p *callerPool) take() (withLock, error) {
	p.mu.Lock()
	if len(p.idle) == 0 {
		p.mu.Unlock()
		return p.connect()
	}
	defer p.mu.Unlock()
	caller := p.idle[0]
	p.idle = p.idle[1:]
	return caller, nil
}

func (p *callerPool) put(caller withLock) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, caller)
}
