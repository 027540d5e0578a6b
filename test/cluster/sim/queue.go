package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
)

// anybody returns the process on one of the machines, nil when it does not run.
// w.mu is held.
func (w *world) anybody() *process {
	return w.machines[w.ids[int(w.float()*float64(len(w.ids)))]].process
}

// passOn asks a node for another leader, whoever it is. The first who asks leaves
// soon, and another asks for the same.
func passOn(w *world, _ *machine) func() {
	p := w.anybody()
	if p == nil || w.o.Nodes == 1 {
		return nothing
	}
	short := time.Duration(w.float() * float64(300*time.Millisecond))
	w.passed += 2
	w.work.Go(func() {
		_, _ = w.ask(p, "", short)
		if _, err := w.ask(p, "", 10*time.Second); err != nil && w.steady() {
			w.fault(fmt.Errorf("transfer through %s, with nothing broken: %w", p.name, err))
		}
	})
	return nothing
}

// insist lets several ask for one leader again and again, whether it is there or not.
func insist(w *world, _ *machine) func() {
	to := w.ids[int(w.float()*float64(len(w.ids)))]
	for range 2 + int(3*w.float()) {
		p, times := w.anybody(), 1+int(4*w.float())
		if p == nil {
			continue
		}
		w.work.Go(func() {
			for range times {
				_, _ = w.ask(p, to, 3*time.Second)
			}
		})
	}
	return nothing
}

// ask asks the node of p for another leader.
func (w *world) ask(p *process, to string, most time.Duration) (leader string, err error) {
	ctx, cancel := context.WithTimeout(p.ctx, most)
	defer cancel()
	leader, err = w.requestTransfer(ctx, p, to)
	w.tell("%s was asked for leader %q: %q, %v", p.name, to, leader, err)
	return leader, err
}

// handover lets three wait for a name, and asks for the last of them twice, through
// two nodes. The first who asks leaves.
func handover(w *world, _ *machine) func() {
	holder, first, second := w.anybody(), w.anybody(), w.anybody()
	if holder == nil || first == nil || second == nil {
		return nothing
	}
	w.guests++
	name := fmt.Sprintf("handover-%d", w.guests)
	h := w.holder(holder, name+".holder")
	// A new leader does not know who was named until that request is repeated there.
	calm := w.steady() && !slices.ContainsFunc(w.o.Faults, func(k string) bool { return moves[k] })
	w.work.Go(func() {
		ctx, cancel := context.WithTimeout(holder.ctx, 20*time.Second)
		defer cancel()
		g, err := h.store().Acquire(ctx, name, h.name, 15*time.Second)
		if err != nil {
			return
		}
		b := h.believe(g)
		defer h.stop(b)
		served := make(chan string, 3)
		var waits [3]atomic.Bool
		for i := range 3 {
			owner := fmt.Sprintf("%s.%d", name, i)
			w.work.Go(func() { w.inLine(ctx, first, name, owner, &waits[i], served) })
			h.pause(50 * time.Millisecond)
		}
		to := name + ".2"
		asked := make(chan error, 2)
		ask := func(p *process, most time.Duration) {
			ctx, cancel := context.WithTimeout(ctx, most)
			defer cancel()
			waited := waits[2].Load()
			_, err := p.node().Handover(ctx, name, to)
			if calm && (errors.Is(err, lease.ErrInvalid) || errors.Is(err, lease.ErrNotFound)) && waited && waits[2].Load() {
				w.fault(fmt.Errorf("lease %q cannot be handed over to %q, who waits for it: %w", name, to, err))
			}
			asked <- err
		}
		leaves := h.between(50*time.Millisecond, 400*time.Millisecond)
		w.work.Go(func() { ask(first, leaves) })
		h.pause(h.between(0, 40*time.Millisecond))
		w.work.Go(func() { ask(second, 10*time.Second) })
		<-asked // the first has left
		h.pause(h.between(0, 200*time.Millisecond))
		undecided := len(asked) == 0
		h.release(g)
		select {
		case owner := <-served:
			if calm && undecided && owner != to {
				w.fault(fmt.Errorf("lease %q was to be handed over to %q, and %q got it", name, to, owner))
			}
		case <-ctx.Done():
		}
	})
	return nothing
}

// inLine waits for name and has it for a moment.
func (w *world) inLine(ctx context.Context, p *process, name, owner string, waits *atomic.Bool, served chan<- string) {
	h := w.holder(p, owner)
	time.AfterFunc(40*time.Millisecond, func() { waits.Store(true) }) // it is in the queue
	g, err := h.store().AcquireWait(ctx, name, owner, 2*time.Second)
	waits.Store(false)
	if err != nil {
		return
	}
	b := h.believe(g)
	served <- owner
	h.pause(10 * time.Millisecond)
	h.stop(b)
	h.release(g)
}

// crowd is many who wait for one name through one node, in few runs very many. A
// holder at the same node goes on to renew.
func crowd(w *world, m *machine) func() {
	p := m.process
	if p == nil {
		return nothing
	}
	n := 10 + int(w.float()*60)
	if w.chance(0.03) {
		n = 3000
	}
	w.guests++
	name := fmt.Sprintf("crowd-%d", w.guests)
	w.tell("%d wait for %q", n, name)
	ctx, cancel := context.WithCancel(p.ctx)
	end := w.beside(p)
	for i := range n {
		w.work.Go(func() {
			g, err := p.node().AcquireWait(ctx, name, fmt.Sprint(name, ".", i), 15*time.Second)
			if err == nil {
				_ = p.node().Release(ctx, g)
			}
		})
	}
	return func() {
		cancel()
		end()
	}
}

// beside lets a holder in p renew a lease of its own until end is called.
func (w *world) beside(p *process) (end func()) {
	w.guests++
	ctx, cancel := context.WithCancel(p.ctx)
	h := w.holder(p, fmt.Sprintf("beside-%d", w.guests))
	w.work.Go(func() { h.steadily(ctx, h.name) })
	return cancel
}

// prompt is how long a renewal may take where the network is good and the leader
// stays. It needs no disk.
const prompt = 1500 * time.Millisecond

// steadily renews a lease until ctx ends, always with the same ttl. Nothing that
// others do may hold that up while there is a leader.
func (h *holder) steadily(ctx context.Context, name string) {
	w, ttl := h.world, 15*time.Second
	prompts := w.calm && !slices.ContainsFunc(w.o.Faults, func(k string) bool { return moves[k] })
	g, err := h.store().AcquireWait(ctx, name, h.name, ttl)
	if err != nil {
		return
	}
	b := h.believe(g)
	defer h.stop(b)
	for ctx.Err() == nil && h.pause(200*time.Millisecond) {
		node, began := h.process.node(), w.now()
		term := node.Status().Term
		next, err := h.store().Renew(ctx, g, ttl)
		took := w.now() - began
		// A leader that waits for its disk learns late that it has been replaced, so all nodes are asked.
		if prompts && took > prompt && uint64(w.term()) == term && node.Status().Leader != "" {
			w.fault(fmt.Errorf("a renewal of %q through %s took %v, while the leader stayed", name, h.process.name, took))
		}
		if err != nil {
			return
		}
		g = next
		if !b.renewed(g) {
			return
		}
	}
}

// watchers are many who follow all leases at one node, and go on after an error at
// another.
func watchers(w *world, m *machine) func() {
	if m.process == nil {
		return nothing
	}
	ctx, cancel := context.WithCancel(context.Background())
	for range 20 {
		at := w.anybody()
		if at == nil {
			continue
		}
		w.work.Go(func() {
			seen := uint64(0)
			for _, p := range []*process{m.process, at} {
				if p != nil {
					seen = w.follow(ctx, p.node(), seen)
				}
			}
		})
	}
	return cancel
}

// follow returns the index up to which it has seen all that happened.
func (w *world) follow(ctx context.Context, node *raftlease.Node, seen uint64) uint64 {
	ctx, cancel := context.WithTimeout(ctx, mendLimit)
	defer cancel()
	tokens := map[string]uint64{}
	err := node.Watch(ctx, "", seen, func(e lease.Event) error {
		r := e.Record
		if e.Index < seen {
			w.fault(fmt.Errorf("watch at %s: index %d after %d", node.ID(), e.Index, seen))
		}
		if r.Token != 0 && r.Token < tokens[r.Name] {
			w.fault(fmt.Errorf("G2: watch at %s: token %d of %q after %d", node.ID(), r.Token, r.Name, tokens[r.Name]))
		}
		seen, tokens[r.Name] = e.Index, max(tokens[r.Name], r.Token)
		return nil
	})
	if !errors.Is(err, lease.ErrUnavailable) && !errors.Is(err, lease.ErrClosed) {
		w.fault(fmt.Errorf("watch at %s: an error of no known kind: %w", node.ID(), err))
	}
	return seen
}
