package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/client"
)

// clientCloseLimit is the longest time that Client.Close may take.
const clientCloseLimit = 3 * time.Second

// startClient runs a client process for a random time. Some of the client's owner names start with a node's owner name,
// as they would in the service that embeds the node.
func startClient(w *world, m *machine) func() {
	if w.foreignNodeCount > 0 {
		return noop
	}
	w.nameCounter++
	w.connectingClients++
	host := w.newMachine(fmt.Sprintf("client%d", w.nameCounter))
	w.connect(host)
	p := w.newProcess(host, host.id)
	var addrs []string
	for _, id := range w.machineIDs {
		addrs = append(addrs, w.machines[id].addr)
	}
	c, err := client.Open(client.Config{Addrs: addrs, Dial: p.net.Dial, Logger: discardLogger})
	if err != nil {
		w.reportViolation(fmt.Errorf("open client: %w", err))
		return noop
	}
	p.client = c
	var callers []*holder
	for i := range 2 {
		name := fmt.Sprintf("%s.%d", p.name, i)
		if m.process != nil && w.coinFlip() {
			name = m.process.node().Owner() + "/" + name
		}
		callers = append(callers, w.newHolder(p, name))
	}
	w.goroutines.Go(func() {
		_, _ = c.List(p.ctx, "") // this first call binds the client to the cluster that responds
		w.mu.Lock()
		w.connectingClients--
		w.mu.Unlock()
		for _, h := range callers {
			w.goroutines.Go(h.runWorkload)
		}
	})
	w.afterRandomDelay(2*maxRepairDelay, func() {
		w.tracef("%s ends", p.name)
		if took := w.timeCall(clientCloseLimit, "close "+p.name, func() { _ = c.Close() }); took > clientCloseLimit {
			w.reportViolation(fmt.Errorf("close %s: it took %v, want at most %v", p.name, took, clientCloseLimit))
		}
		p.cancel()
	})
	return noop
}

// bindClient makes the first call of a connecting client, which binds it to the cluster that responds.
func (w *world) bindClient(p *process) error {
	ctx, cancel := context.WithTimeout(p.ctx, time.Second)
	defer cancel()
	_, err := p.client.List(ctx, "")
	w.mu.Lock()
	defer w.mu.Unlock()
	w.connectingClients--
	return err
}
