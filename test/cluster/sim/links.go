package sim

import (
	"context"
	"slices"
	"time"

	"github.com/raftlease/raftlease/transport/memnet"
)

// link sets the way from one machine to another. A message takes some time on
// every link, and waits for a machine that is suspended.
func (w *world) link(from, to string, l memnet.Link) {
	a, b := w.machines[from], w.machines[to]
	w.hosts.setClock(b.host, b.clock)
	path := w.path(a.host, b.host)
	if path.configured == failed && !l.Cut {
		path.reopened = time.Now()
	}
	path.configured = linkCondition(l)
	own := l.Delay
	l.Delay = func() time.Duration {
		asleep, slow := max(a.clock.asleep(), b.clock.asleep()), w.schedulingDelay(b)
		far := time.Duration(max(a.distance.Load(), b.distance.Load()))
		hop := time.Duration(0)
		if own == nil {
			hop = w.hop()
		} else {
			slow += own()
		}
		if l.Lose != nil || l.Bandwidth > 0 {
			path.slow.extend(backlogTime)
		}
		path.slow.extend(asleep + 2*slow) // a dial takes a delay twice
		path.far.extend(2 * far)
		return asleep + slow + far + hop
	}
	w.network.SetLink(a.host, b.host, l)
}

// tick is what short times are a multiple of, so that things happen at one moment:
// then it is the scheduler's choice which comes first, and there are races.
const tick = 100 * time.Microsecond

// hop is what a message takes on a good link, and a write on a good disk.
func (w *world) hop() time.Duration {
	return time.Duration(w.noise.float() * float64(time.Millisecond)).Truncate(tick)
}

// links sets the links between m and all others, in one direction or both.
func (w *world) links(m *machine, to, from bool, l memnet.Link) {
	for _, id := range w.ids {
		if id == m.id {
			continue
		}
		if to {
			w.link(id, m.id, l)
		}
		if from {
			w.link(m.id, id, l)
		}
	}
}

// setLinks sets the links between m and all others in both directions. It takes w.mu.
func (w *world) setLinks(m *machine, l memnet.Link) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.links(m, true, true, l)
}

// directions draws the directions in which a fault affects the links of a machine.
func (w *world) directions() (to, from bool) {
	switch {
	case w.chance(0.25):
		return false, true
	case w.chance(0.3):
		return true, false
	}
	return true, true
}

func cutOff(w *world, m *machine) func() {
	to, from := w.directions()
	w.links(m, to, from, memnet.Link{Cut: true})
	return func() { w.links(m, to, from, memnet.Link{}) }
}

// other is a machine that is not m, nil when there is none.
func (w *world) other(m *machine) *machine {
	others := slices.DeleteFunc(slices.Clone(w.ids), func(id string) bool { return id == m.id })
	if len(others) == 0 {
		return nil
	}
	return w.machines[others[int(w.float()*float64(len(others)))]]
}

func cutLink(w *world, m *machine) func() {
	other := w.other(m)
	if other == nil {
		return nothing
	}
	from, to := m.id, other.id
	if w.chance(0.5) {
		from, to = to, from
	}
	w.link(from, to, memnet.Link{Cut: true})
	return func() { w.link(from, to, memnet.Link{}) }
}

// split cuts the machines into two groups.
func split(w *world, _ *machine) func() {
	var groups [2][]string
	for _, id := range w.ids {
		side := 0
		if w.toss() {
			side = 1
		}
		groups[side] = append(groups[side], id)
	}
	set := func(l memnet.Link) {
		for _, a := range groups[0] {
			for _, b := range groups[1] {
				w.link(a, b, l)
				w.link(b, a, l)
			}
		}
	}
	set(memnet.Link{Cut: true})
	return func() { set(memnet.Link{}) }
}

// delay is what a slow way does to a message: mostly little, sometimes much.
func (w *world) delay() time.Duration {
	d := time.Duration(w.noise.float() * float64(60*time.Millisecond))
	if w.noise.float() < 0.1 {
		d += time.Duration(w.noise.float() * float64(1500*time.Millisecond))
	}
	return d
}

func slowLinks(w *world, m *machine) func() {
	to, from := w.chance(0.7), w.chance(0.7)
	w.links(m, to, from, memnet.Link{Delay: w.delay})
	return func() { w.links(m, to, from, memnet.Link{}) }
}

// minBandwidth is the least that a node's deadlines allow for, in bytes per second.
const minBandwidth = 64 << 10

// narrowLink returns a link with a bandwidth of 64 KiB/s to 1 MiB/s.
func (w *world) narrowLink() memnet.Link {
	return memnet.Link{Bandwidth: minBandwidth << int(5*w.float())}
}

func narrowLinks(w *world, m *machine) func() {
	w.links(m, true, true, w.narrowLink())
	return func() { w.links(m, true, true, memnet.Link{}) }
}

func loss(w *world, m *machine) func() {
	w.links(m, true, true, memnet.Link{Lose: func() bool { return w.noise.float() < 0.02 }})
	return func() { w.links(m, true, true, memnet.Link{}) }
}

// maxDistance is the one-way delay up to which the availability guarantee holds.
const maxDistance = 300 * time.Millisecond

// distant moves a machine away from all others, mostly for the rest of the run.
func distant(w *world, m *machine) func() {
	m.distance.Store(int64(min(w.between(0, 2*maxDistance), maxDistance)))
	if w.chance(0.75) {
		return nothing
	}
	return func() { m.distance.Store(0) }
}

// maxPacket is the size above which a path with a wrong MTU drops packets.
const maxPacket = 1400

// dropLargePackets gives the paths to a machine, from it, or both a wrong MTU.
func dropLargePackets(w *world, m *machine) func() {
	to, from := w.directions()
	w.links(m, to, from, memnet.Link{MaxMessage: maxPacket})
	return func() { w.links(m, to, from, memnet.Link{}) }
}

// reloadTime is how long a proxy that reloads refuses connections.
const reloadTime = 30 * time.Millisecond

// resetConnections reloads the proxy in front of one machine, or all proxies.
func resetConnections(w *world, m *machine) func() {
	if w.toss() {
		w.reloadProxies(reloadTime, m)
	} else {
		w.reloadProxies(reloadTime, w.all()...)
	}
	return nothing
}

// reloadProxies resets the connections of machines, and refuses new ones for length. w.mu is held.
func (w *world) reloadProxies(length time.Duration, machines ...*machine) {
	for _, m := range machines {
		w.hosts.refuse(m.host, length)
		w.network.Reset(m.host)
	}
}

// transfer moves leadership away over links that are slow towards the leader,
// which then learns late that it does not lead any more. Meanwhile it is asked.
func transfer(w *world, _ *machine) func() {
	lead := w.leader()
	if lead == nil {
		return func() {}
	}
	slow, wait := w.delay, time.Duration(0)
	if w.chance(0.7) {
		slow, wait = w.ramp()
	}
	w.links(lead, true, false, memnet.Link{Delay: slow})
	p := lead.process
	w.work.Go(func() {
		time.Sleep(wait)
		w.transfer(p)
	})
	return func() { w.links(lead, true, false, memnet.Link{}) }
}

// transfer asks the leader p to hand over, and looks at it meanwhile. Sometimes it
// gets the leadership back soon, and with it what is still on its way.
func (w *world) transfer(p *process) {
	ctx, cancel := context.WithTimeout(p.ctx, 5*time.Second)
	defer cancel()
	w.work.Go(func() { w.stare(ctx, p) })
	if _, err := w.requestTransfer(ctx, p, ""); err != nil || w.toss() { // it may fail, as anything here
		return
	}
	time.Sleep(time.Duration(w.float() * float64(time.Second)))
	_, _ = w.requestTransfer(ctx, p, p.node().ID())
}

// failedTransferTime is how long a transfer over slow links can pause grants after its caller has left.
const failedTransferTime = 12 * time.Second

// requestTransfer asks for another leader. The availability check waits for that, because an operator's
// transfer is no failure of the leader.
func (w *world) requestTransfer(ctx context.Context, p *process, to string) (leader string, err error) {
	w.transfers.Add(1)
	defer w.transfers.Add(-1)
	leader, err = p.node().Transfer(ctx, to)
	if err != nil {
		w.failedTransfer.extend(failedTransferTime)
	}
	return leader, err
}

// ramp returns a delay that grows to at most a second, and when it has. One that
// was there at once would be a silence, after which a leader gives up.
func (w *world) ramp() (delay func() time.Duration, grown time.Duration) {
	began, most := time.Now(), time.Duration(w.float()*float64(time.Second))
	return func() time.Duration { return min(most, time.Since(began)/2) }, 2 * most
}

// stareEvery is how often somebody looks who stares.
const stareEvery = 100 * time.Millisecond

// stare asks p again and again who has which lease. It does not wait for answers.
func (w *world) stare(ctx context.Context, p *process) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	for i := 0; ctx.Err() == nil; i++ {
		name := w.names[i%len(w.names)]
		w.work.Go(func() {
			ctx, cancel := context.WithTimeout(p.ctx, 2*time.Second)
			defer cancel()
			_, _ = recorder{p.node(), w, p}.Get(ctx, name)
		})
		select {
		case <-time.After(stareEvery):
		case <-ctx.Done():
		}
	}
}
