package membership

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// Voters that all start from old copies of their disks cannot tell that from a restart. So after every stop of all voters,
// the first leader raises the token counter to the cluster's token line, which depends only on the time of day. The line
// starts at the cluster's first token, and rises by one per millisecond. A cluster that grants less than that on average
// has stayed below it, so the copies continue above every token that they have forgotten (G2).
//
// The line is lineSlowdown times slower than the clock from which a new cluster takes its first token. A successor
// therefore starts far above it, and a replaced cluster that returns stays below the successor. For the same reason, a
// wrong clock takes the tokens ahead of the true clock only if its error is that many times the cluster's age.
//
// A line that is ahead of the clock, as after Config.FirstToken, is not followed. A successor would then start from a
// backup or a record, with a margin that covers grants but no raise.
const (
	lineSlowdown = 100
	// maxRaise is ten years of the line. A longer step is taken for a wrong clock.
	maxRaise = uint64(10 * 365 * 24 * time.Hour / tokenTick / lineSlowdown)
	// clockStep is the smallest jump of the time of day that shows that the counter was raised by an outdated clock.
	clockStep = uint64(10 * time.Second / tokenTick)
)

// baseThrough returns the base of a line that begins at token. It begins at the time when the clock reached that token,
// or at the time now if the token is ahead of the clock.
func baseThrough(token, now uint64) uint64 { return token - min(token, now)/lineSlowdown }

// tokenLine holds what this process knows about the token line. It is safe for concurrent use.
type tokenLine struct {
	cfg *Config
	ids *identityStore

	mu     sync.Mutex
	raised bool   // the counter has been raised since this process started, or a leader has said that it need not be
	token  uint64 // the token of this process's own raise, which is repeated in case its entry was lost

	clock   uint64 // the latest confirmed time of day, as a token; 0 if there has been none
	clockAt time.Time
}

// observeClock makes another raise due if the confirmed clock has jumped forward. A machine that is restored from a copy
// can start with the time of that copy: a board without a battery, or a virtual machine with its memory.
func (l *tokenLine) observeClock(now uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.clock != 0 {
		expected := l.clock + uint64(time.Since(l.clockAt)/tokenTick)
		l.raised, now = l.raised && now <= expected+clockStep, max(now, expected)
	}
	l.clock, l.clockAt = now, time.Now()
}

func (l *tokenLine) state() (token uint64, raised bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.token, l.raised
}

func (l *tokenLine) isRaised() bool {
	_, raised := l.state()
	return raised
}

func (l *tokenLine) setRaised(token uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.raised, l.token = true, max(l.token, token)
}

func (l *tokenLine) raiseBase(base uint64) error {
	if base <= l.ids.identity().TokenBase {
		return nil
	}
	return l.ids.update(func(id *raftstore.Identity) bool {
		id.TokenBase = max(id.TokenBase, base)
		return true
	})
}

// learn takes note of a response from a member of this cluster.
func (l *tokenLine) learn(resp ProbeResponse) {
	l.cfg.logRetryable("store the token line", l.raiseBase(resp.TokenBase))
	if resp.IsLeader && resp.TokensRaised {
		l.setRaised(0)
	}
}

// confirmedClock returns the latest time of day, as a token, that a majority of the voters has reached. It returns 0 if
// too few have reported theirs.
func (d *discovery) confirmedClock() uint64 {
	voters, self := d.roster.voters(), d.ids.serverID()
	if len(voters) == 0 {
		return 0
	}
	clocks := make([]uint64, len(voters))
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, s := range voters {
		if peer := d.warnings[s.ID]; s.ID == self {
			clocks[i] = d.cfg.clockToken()
		} else if peer.clock != 0 {
			clocks[i] = peer.clock + uint64(time.Since(peer.receivedAt)/tokenTick)
		}
	}
	slices.Sort(clocks)
	return clocks[(len(clocks)-1)/2]
}

// raisedToken implements replica.Predecessor.RaisedToken. If it cannot raise the counter, the next round tries again.
func (k *recordKeeper) raisedToken(ctx context.Context, next uint64) uint64 {
	line, now := k.discovery.line, k.discovery.confirmedClock()
	line.observeClock(now)
	if token, raised := line.state(); raised {
		return token
	}
	// A directory that was last written by a release without the line has no base, so its line begins at the counter.
	if k.ids.identity().TokenBase == 0 {
		if err := line.raiseBase(baseThrough(next, cmp.Or(now, k.cfg.clockToken()))); err != nil {
			return 0
		}
	}
	token := k.ids.identity().TokenBase + now/lineSlowdown
	if now == 0 || token <= next || token-next > maxRaise || token > k.successorFloor(now) {
		return 0
	}
	if err := k.reserveRaisedToken(ctx, token); err != nil {
		k.cfg.logRetryable("reserve raised tokens in the cluster record", err)
		return 0
	}
	line.setRaised(token)
	return token
}

// successorFloor returns the lowest token with which a successor of this cluster would start at the time now, whatever its
// backup or record says. That is the clock. The restored successor of a table starts at the table's clock, which is faster
// still, unless it has a record.
func (k *recordKeeper) successorFloor(now uint64) uint64 {
	if !k.cfg.hasRegistry() && slices.ContainsFunc(lineage(k.ids.identity()), IsTable) {
		return uint64(tokenEpoch.UnixMicro()) + now*uint64(tokenTick/time.Microsecond)
	}
	return now
}

// reserveRaisedToken makes the cluster record cover token, and fails if another cluster has replaced this one. It ignores
// the record's term, which is ahead if only the disks were rolled back.
func (k *recordKeeper) reserveRaisedToken(ctx context.Context, token uint64) error {
	if !k.cfg.hasRegistry() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	record, swap, err := k.loadOrRelay(ctx)
	if err == nil {
		err = k.checkRecord(record)
	}
	if err != nil {
		return err
	}
	reserved := reserveTokens(record.Token, token, k.cfg.clockToken())
	if record.Cluster != k.ids.clusterID() || reserved == record.Token { // another cluster's record covers no token of this one
		return nil
	}
	record.Token, record.Change, record.SavedData = reserved, record.Change+1, ""
	return swap(ctx, record)
}
