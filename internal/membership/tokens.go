package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/internal/replica"
)

// Tokens rise across the loss of a cluster (G2) for two independent reasons.
//
// The clock: a cluster starts at the time of day in units of tokenTick, which is faster than any
// cluster grants. So tokens stay behind the clock, and the next cluster starts above them.
//
// The record: the leader keeps Record.Token above the counter by a margin, and the next cluster
// starts at no less. This holds whatever the clock says, unless the margin was used up while the
// registry was unavailable.
//
// The second must not defeat the first. The margin is what the clock gains in leastTTL, and the
// next cluster waits at least that long, so a correct clock has passed Record.Token by then.

var tokenEpoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

const (
	tokenTick   = 10 * time.Microsecond
	tokenMargin = uint64(minRecordedTTL / tokenTick)

	// Tokens that are more than farAhead above the clock have only the record to protect them.
	// They get a margin that lasts through 12 hours at the highest possible rate.
	farAheadOfClock = uint64(24 * time.Hour / tokenTick)
	wideMargin      = 1 << 32

	// generationBits is the size of a generation's token range in a record without a Token.
	generationBits = 40
)

// clockToken returns the wall-clock time as a token.
func (m *Membership) clockToken() uint64 {
	return uint64(max(0, m.cfg.Date().Sub(tokenEpoch)/tokenTick)) + 1
}

// generationOf returns the generation whose range contains token.
func generationOf(token uint64) uint64 { return token>>generationBits + 1 }

// firstTokenAfter returns the first token above the range of a generation.
func firstTokenAfter(g uint64) uint64 { return g<<generationBits + 1 }

// tokenBound returns a token above all that the cluster of record has granted. Members of earlier releases write no
// Token, and raise Generation along with the counter instead.
func tokenBound(record cluster.Record) uint64 {
	if record.Token == 0 {
		return firstTokenAfter(record.Generation)
	}
	return record.Token
}

// reserveTokens returns the Record.Token for a counter at next. The result differs from recorded only when half of the
// margin is used, so that grants rarely cause a write.
func (m *Membership) reserveTokens(recorded, next uint64) uint64 {
	margin := tokenMargin
	if next > m.clockToken()+farAheadOfClock {
		margin = wideMargin
	}
	if recorded >= next+margin/2 {
		return recorded
	}
	return next + margin
}

// Founding returns the parameters with which the first leader starts this server's cluster.
func (m *Membership) Founding() replica.Founding {
	id := m.ids.identity()
	return replica.Founding{Index: id.Begin, Wait: id.Wait, Token: func(ctx context.Context, term, next uint64) (uint64, error) {
		first, err := m.chooseFirstToken(ctx, term, next)
		if err == nil {
			return first, nil
		}
		m.waitFor("the new cluster cannot start granting: " + err.Error())
		if isFatal(err) {
			m.mu.Lock()
			m.fatalErr = err
			m.mu.Unlock()
		}
		select { // the caller retries at once
		case <-time.After(registryInterval):
		case <-ctx.Done():
		}
		return 0, err
	}}
}

// chooseFirstToken returns the first token of the cluster of id, which is at least minimum. next is the counter of the
// state that the cluster starts with.
func (m *Membership) chooseFirstToken(ctx context.Context, term, next uint64) (uint64, error) {
	id := m.ids.identity()
	first := max(m.clockToken(), id.Token, m.cfg.FirstToken)
	if id.Token == 0 && id.Generation > 0 { // founded by an earlier release
		first = max(first, firstTokenAfter(id.Generation-1))
	}
	if first < next { // restored, and the lost cluster has granted an unknown number of tokens since
		if m.cfg.Cluster.Registry() == nil {
			return 0, fmt.Errorf("the restored state has reached token %d, which is ahead of this host's clock, so tokens could repeat: "+
				"correct the clock, or set FirstToken (--first-token) above every token that the lost cluster granted", next)
		}
		first = firstTokenAfter(generationOf(next))
	}
	m.mu.Lock()
	m.startToken = first
	m.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	if err := m.writeVoters(ctx, term, m.voters()); err != nil {
		return 0, fmt.Errorf("write the cluster record: %w", err)
	}
	if clock := m.clockToken(); clock > 1 && first > clock+farAheadOfClock {
		m.log.Warn("tokens start ahead of the clock; if this cluster is lost without a record, set a higher first token for the next one", "token", first)
	}
	return first, nil
}

// isFatal reports whether err means that this server must stop.
func isFatal(err error) bool {
	return errors.Is(err, ErrRemoved) || errors.Is(err, raftstore.ErrDirectory)
}
