package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/consensus/replica"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// Tokens increase across the loss of a cluster (G2) for two independent reasons.
//
// The clock: a cluster starts at the wall-clock time in units of tokenTick, which advances faster than any cluster
// grants. So tokens stay behind the clock, and the next cluster starts above them.
//
// The cluster record: the leader keeps Record.Token above the token counter by a margin, and the next cluster starts at
// Record.Token or above. This works whatever the clock says, unless the margin was used up while the registry was
// unavailable.
//
// The record must not push tokens ahead of the clock, which would defeat the first mechanism. So the margin is the
// number of ticks in minRecordedTTL. The next cluster waits at least that long, and a correct clock has passed
// Record.Token by then.

var tokenEpoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

const (
	tokenTick   = 10 * time.Microsecond
	tokenMargin = uint64(minRecordedTTL / tokenTick)

	// Tokens that are more than farAheadOfClock above the clock are protected only by the cluster record. For them the
	// margin is wideTokenMargin, which lasts 12 hours at the highest possible rate of grants.
	farAheadOfClock = uint64(24 * time.Hour / tokenTick)
	wideTokenMargin = 1 << 32

	// generationBits is the size of a generation's token range in a record without a Token.
	generationBits = 40
)

// clockToken returns the wall-clock time as a token.
func (c *Config) clockToken() uint64 {
	return uint64(max(0, c.Date().Sub(tokenEpoch)/tokenTick)) + 1
}

// generationOf returns the generation whose range contains token.
func generationOf(token uint64) uint64 { return token>>generationBits + 1 }

// firstTokenAfter returns the first token above the range of a generation.
func firstTokenAfter(generation uint64) uint64 { return generation<<generationBits + 1 }

// tokenBound returns a token that is higher than every token that the cluster of record has granted. A record that was
// stored before Record.Token existed has only a Generation, which its leader raised along with the token counter.
func tokenBound(record cluster.Record) uint64 {
	if record.Token == 0 {
		return firstTokenAfter(record.Generation)
	}
	return record.Token
}

// reserveTokens returns the Record.Token to write when the next token to grant is next. It returns the current value,
// recorded, until half of the margin is used up, so that grants rarely cause a write.
func reserveTokens(recorded, next, clockToken uint64) uint64 {
	margin := tokenMargin
	if next > clockToken+farAheadOfClock {
		margin = wideTokenMargin
	}
	if recorded >= next+margin/2 {
		return recorded
	}
	return next + margin
}

// chooseFirstToken returns the first token for the cluster of id, which is at least minimum. next is the token counter
// in the state that the cluster starts with.
func chooseFirstToken(id raftstore.Identity, minimum, next uint64, hasRegistry bool) (uint64, error) {
	first := max(minimum, id.MinToken)
	// An identity that was stored before MinToken existed has only the generation of its record.
	if id.MinToken == 0 && id.Generation > 0 {
		first = max(first, firstTokenAfter(id.Generation-1))
	}
	if first >= next {
		return first, nil
	}
	// The state was restored, and the lost cluster has granted an unknown number of tokens since it was saved.
	if !hasRegistry {
		return 0, fmt.Errorf("the restored state has reached token %d, which is ahead of this host's clock, "+
			"so tokens could repeat: correct the clock, "+
			"or set FirstToken (--first-token) above every token that the lost cluster granted", next)
	}
	return firstTokenAfter(generationOf(next)), nil
}

// predecessor implements Membership.Predecessor.
func (k *recordKeeper) predecessor() replica.Predecessor {
	id := k.ids.identity()
	firstToken := func(ctx context.Context, term, next uint64) (uint64, error) {
		first, err := k.reserveFirstToken(ctx, term, next)
		if err == nil {
			return first, nil
		}
		reason := blockedError(err)
		k.waitStatus.setAndLog(reason, !k.cfg.hasRegistry()) // only a registry's failures end without an operator
		k.waitStatus.start.note(reason, registryInterval)
		if isFatal(err) {
			k.mu.Lock()
			k.fatalErr = err
			k.mu.Unlock()
		}
		wait.Sleep(ctx, registryInterval) // wait here, because the caller retries immediately
		return 0, err
	}
	return replica.Predecessor{Index: id.StartIndex, Wait: id.GrantDelay, FirstToken: firstToken, RaisedToken: k.raisedToken}
}

// fatalError returns the error from reserveFirstToken that means that this server must stop, or nil.
func (k *recordKeeper) fatalError() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.fatalErr
}

// reserveFirstToken chooses the first token of this cluster and reserves it in the record. The same write removes the
// saved data of the previous cluster.
func (k *recordKeeper) reserveFirstToken(ctx context.Context, term, next uint64) (uint64, error) {
	if err := k.checkNoOtherData(); err != nil {
		return 0, err
	}
	minimum := max(k.cfg.clockToken(), k.cfg.FirstToken)
	first, err := chooseFirstToken(k.ids.identity(), minimum, next, k.cfg.hasRegistry())
	if err != nil {
		return 0, err
	}
	k.mu.Lock()
	k.startToken = first
	k.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	if err := k.writeVoters(ctx, term, k.roster.voters()); err != nil {
		return 0, fmt.Errorf("write the cluster record: %w", err)
	}
	if err := k.discovery.line.raiseBase(baseThrough(first, k.cfg.clockToken())); err != nil {
		return 0, err
	}
	k.discovery.line.setRaised(0)
	if now := k.cfg.clockToken(); now > 1 && first > now+farAheadOfClock {
		k.cfg.Logger.Warn("tokens start ahead of the clock; "+
			"if this cluster is ever lost and has no cluster record, "+
			"set FirstToken (--first-token) of the next cluster above every token that this one has granted", "token", first)
	}
	return first, nil
}

// otherDataCaller is a server that has sent a probe, and has the data of another cluster.
type otherDataCaller struct {
	Server
	at time.Time
}

// checkNoOtherData returns an error while a node that has the data of another cluster probes this unstarted one. Either
// that cluster still grants, or the founders have lost their disks, and that node has the last copy.
func (k *recordKeeper) checkNoOtherData() error {
	s := k.otherDataCaller.Load()
	if s == nil || time.Since(s.at) >= 3*probeInterval || !k.cfg.isUnstarted(k.ids.identity()) {
		return nil
	}
	return fmt.Errorf("it is empty, but node %q at %s has the data of another cluster, and looks for that cluster at this node's address: "+
		"if that node belongs to another service, give this cluster another secret or address; "+
		"if that cluster still serves, give this node that cluster's list of founders, and %s; "+
		"otherwise, to keep that data, follow %s; to start without that data, stop that node",
		s.Node, s.Address, raftstore.StartEmptyAdvice, raftstore.RestoreProcedure)
}
