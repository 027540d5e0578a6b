package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/raftstore"
)

// enrol finds the cluster that the record names, once. Without a record, or when the
// cluster is over, this server forms a new one alone: whose change of the record comes
// first. Silence never founds anything.
func (m *Membership) enrol(ctx context.Context, id raftstore.Identity) (raftstore.Identity, bool, error) {
	if !m.mayAsk(&m.loaded) {
		return id, false, nil
	}
	vacant := m.vacant
	m.vacant = time.Time{}
	registry := m.cfg.Cluster.Registry()
	load, cancel := context.WithTimeout(ctx, stepTimeout)
	record, err := registry.Load(load)
	cancel()
	if err != nil {
		m.waitFor(fmt.Sprintf("the record of the cluster cannot be read: %v", err))
		return id, false, nil
	}
	answers := m.round(ctx)
	ctx, cancel = context.WithTimeout(ctx, enrolTimeout) // it answers, and may be slow
	defer cancel()
	place, err := m.place(ctx)
	if err != nil {
		m.waitFor(fmt.Sprintf("the place of this node is not known: %v", err))
		return id, false, nil
	}
	alone := [][]cluster.Voter{{{Server: id.Disk, Place: place}}}
	last := record.Generation
	if id.Restored { // from a cluster without a record, perhaps, or the record is lost too
		last = max(last, id.Generation, generation(firstToken()))
	}
	mine := cluster.Record{
		Cluster: clusterID([]string{id.Disk}), Generation: max(last+1, generation(firstToken())), Change: record.Change + 1,
		Voters: alone, TTL: max(record.TTL, leastTTL, id.Wait),
	}
	mine.Origin = cmp.Or(record.Origin, lineage(founded(id, id.Disk))[0])
	if err := m.checkCopy(ctx, answers); err != nil {
		return id, false, err
	}
	if record.Cluster != mine.Cluster { // else the forming was cut short
		missing := m.missing(ctx, record, answers)
		if id.Restored && missing != "" {
			m.waitFor(fmt.Sprintf("this data directory begins a new cluster when the last one is over. To join that one, start with an empty directory. %s", missing))
			return id, false, nil
		}
		for _, g := range answers {
			if missing != "" && g.Cluster != "" && g.Cluster == record.Cluster { // else a survivor may still wait for the others
				id := adopt(id, g)
				id.Generation, id.Origin = record.Generation, record.Origin
				return id, true, nil
			}
		}
		for addr, g := range answers {
			if missing == "" && g.Cluster != "" && g.Cluster == record.Cluster && m.mayElect(ctx, g.Members, answers) {
				missing = fmt.Sprintf("the record says that cluster %s is lost, and the node at %s knows voters who can come back: "+
					"waiting for a leader of theirs, who mends the record", record.Cluster, addr)
			}
		}
		m.mu.Lock()
		unfound := m.unfound
		m.mu.Unlock()
		if unfound != nil { // somebody may lead a cluster whose record was deleted a moment ago
			missing = fmt.Sprintf("%s; it is not known where they are: %v", cmp.Or(missing, "others may be in a cluster"), unfound)
		}
		if silent := m.unheard(answers); missing == "" && len(silent) > 0 {
			if m.vacant = cmp.Or(vacant, time.Now()); time.Since(m.vacant) < mendTime {
				missing = "before it forms a cluster, the node looks for a moment whether others start who have one, at " + strings.Join(silent, ", ")
			}
		}
		if missing != "" {
			m.waitFor(missing)
			return id, false, nil
		}
		if err := registry.Swap(ctx, record, mine); err != nil {
			m.waitFor(fmt.Sprintf("the record of the cluster cannot be changed: %v", err))
			return id, false, nil // it may have been: then the next look finds it
		}
		record = mine
	}
	id = founded(id, id.Disk)
	id.Generation, id.Origin = record.Generation, record.Origin
	// The generation does not tell whether a cluster came before: it also rises with the date. Replicas
	// that are silent may have had one whose record is lost.
	if record.Origin != record.Cluster || len(m.unheard(answers)) > 0 {
		id.Wait = record.TTL
	}
	return id, true, nil
}

// unheard returns where the registry has said that others may be, and nobody answers.
func (m *Membership) unheard(answers map[string]Greeting) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(m.found), func(addr string) bool {
		_, heard := answers[addr]
		return heard || addr == m.address
	})
}

// locate asks the registry, if there is one, where others may be and where this node is. What a
// slow one answers counts in a later round: it is waited for no longer than the others are.
func (m *Membership) locate(ctx context.Context) {
	if m.cfg.Cluster.Registry() == nil {
		return
	}
	if m.locating == nil {
		if !m.mayAsk(&m.located) {
			return
		}
		answer := make(chan whereabouts, 1)
		m.locating = answer
		go func() { answer <- m.find(ctx) }() // ends with ctx
	}
	enough := time.NewTimer(greetTimeout)
	defer enough.Stop()
	select {
	case p := <-m.locating:
		m.locating = nil
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.unfound = p.err; p.err == nil || len(p.found) > 0 {
			m.found = p.found
		}
	case <-enough.C:
	}
}

// whereabouts are where others may be, as far as the registry has told.
type whereabouts struct {
	found []string
	err   error
}

func (m *Membership) find(ctx context.Context) whereabouts {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if _, err := m.place(ctx); err != nil {
		m.try("ask for the place of this node", err)
	}
	found, err := m.cfg.Cluster.Registry().Find(ctx, m.self())
	m.try("look for others", err)
	return whereabouts{found, err}
}

// mayAsk reports whether the registry may be asked again, and notes that it is. While there
// is no leader, every node has questions all the time.
func (m *Membership) mayAsk(last *time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !last.IsZero() && time.Since(*last) < askPause {
		return false
	}
	*last = time.Now()
	return true
}

// self is what a registry is told of this node.
func (m *Membership) self() cluster.Replica {
	me := m.me()
	if _, port, err := net.SplitHostPort(m.cfg.Listen); err == nil && me.Address == "" {
		me.Address = net.JoinHostPort(ownHost(), port)
	}
	return cluster.Replica{Node: me.Node, Server: me.Disk, Dir: m.cfg.Dir, Address: me.Address}
}

// ownHost returns the address of this host from which it speaks to others, for a node that
// listens at all of them. Nothing is sent.
func ownHost() string {
	for _, far := range []string{"192.0.2.1:9", "[2001:db8::1]:9"} { // kept for documents (RFC 5737, 3849)
		if conn, err := net.Dial("udp", far); err == nil {
			defer conn.Close()
			return conn.LocalAddr().(*net.UDPAddr).IP.String()
		}
	}
	addrs, _ := net.InterfaceAddrs() // without a way out, as in a closed network
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	return "127.0.0.1"
}

// place returns where this process runs; "" without a record.
func (m *Membership) place(ctx context.Context) (string, error) {
	registry := m.cfg.Cluster.Registry()
	if registry == nil {
		return "", nil
	}
	m.mu.Lock()
	known := m.at
	m.mu.Unlock()
	if known != "" {
		return known, nil
	}
	place, err := registry.Place(ctx, m.self())
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		m.at = place
	}
	return place, err
}

const (
	// leastTTL is for how long a cluster that follows waits at least. No grant of up to
	// this length ever waits for the record.
	leastTTL = 30 * time.Second
	// askPause is the time between two questions of one kind to the registry, by a node
	// that waits for an answer.
	askPause = 2 * time.Second
	// mendTime is more than a leader needs to write a record again that was deleted or set back.
	mendTime = greetPause + 3*greetTimeout
	// enrolTimeout is for everything that a new server has to ask, once the registry answers.
	enrolTimeout = 15 * time.Second
)

// write makes sets the voters in the record, by the leader of term. It takes no change
// back that a later leader has written, and no record of a later generation or of another
// service. Errors are those of checkRecord, and others that pass.
func (m *Membership) write(ctx context.Context, term uint64, sets ...[]Member) error {
	registry := m.cfg.Cluster.Registry()
	if registry == nil {
		return nil
	}
	record, err := registry.Load(ctx)
	if err != nil {
		return err
	}
	if err := m.checkRecord(record); err != nil {
		return err
	}
	id := m.book.identity()
	m.mu.Lock()
	if record.Cluster == id.Cluster {
		m.recorded = max(m.recorded, record.Change+1)
	}
	change := max(m.recorded, record.Change+1)
	m.mu.Unlock()
	switch {
	case m.isForeign(record) && !m.isSetBack(record):
		return fmt.Errorf("it is that of cluster %s, and this is %s: correct the setting if that one is another service's, delete the record if it is no more",
			record.Cluster, id.Cluster)
	case record.Cluster == id.Cluster && record.Term > term:
		return errors.New("a later leader has written the record")
	}
	r := m.part()
	next := cluster.Record{
		Cluster: id.Cluster, Origin: m.Origin(), Generation: max(id.Generation, generation(r.NextToken())), Term: term,
		TTL: max(record.TTL, leastTTL, r.Covered()),
	}
	for _, set := range sets {
		var voters []cluster.Voter
		for _, s := range set {
			voters = append(voters, cluster.Voter{Server: s.Disk, Place: s.Place})
		}
		slices.SortFunc(voters, func(a, b cluster.Voter) int { return strings.Compare(a.Server, b.Server) })
		next.Voters = append(next.Voters, voters)
	}
	if next.Term, next.Change = record.Term, record.Change; !next.Equal(record) {
		next.Term, next.Change = term, change
		if err := registry.Swap(ctx, record, next); err != nil {
			return err
		}
		m.mu.Lock()
		m.recorded = change + 1
		m.mu.Unlock()
	}
	return m.book.update(func(id *raftstore.Identity) bool { // 0 for one that had no record
		news := id.Generation < next.Generation
		id.Generation = max(id.Generation, next.Generation)
		return news
	})
}

// Cover makes sure that a cluster which follows this one waits for grants of this length.
// It never falls. The error is granter.ErrNotLeader: nothing was done.
func (m *Membership) Cover(ctx context.Context, ttl time.Duration) error {
	registry := m.cfg.Cluster.Registry()
	if registry == nil || ttl <= leastTTL {
		return nil
	}
	record, err := registry.Load(ctx)
	if err == nil && record.Cluster != m.Cluster() {
		err = fmt.Errorf("it names cluster %q, and this is %s", record.Cluster, m.Cluster())
	}
	if err == nil && record.TTL < ttl {
		longer := record
		longer.TTL, longer.Change = ttl, record.Change+1
		err = registry.Swap(ctx, record, longer)
	}
	if err != nil {
		m.try("record a longer ttl", err)
		return fmt.Errorf("%w: %w", granter.ErrNotLeader, err)
	}
	return nil
}
