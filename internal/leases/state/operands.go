package state

import (
	"slices"
	"time"
)

// Some kinds of command store their operands in Command.Token, Command.Data or Command.Order, because
// every build encodes those fields for every kind. The functions in this file name each such use.
// An accessor returns the zero value for a command of any other kind.

// NewEpoch returns a KindEpoch command that raises the token counter to at least minNextToken.
func NewEpoch(minNextToken uint64) Command {
	return Command{Kind: KindEpoch, Token: minNextToken}
}

// MinNextToken returns the lowest token that a new grant may get after the KindEpoch command c.
func (c Command) MinNextToken() uint64 {
	if c.Kind != KindEpoch {
		return 0
	}
	return c.Token
}

// NewTogether returns a KindTogether command that makes the next groupSize commands of its entry atomic.
func NewTogether(groupSize int) Command {
	return Command{Kind: KindTogether, Token: uint64(groupSize)}
}

// GroupSize returns how many commands after the KindTogether command c are applied atomically.
func (c Command) GroupSize() uint64 {
	if c.Kind != KindTogether {
		return 0
	}
	return c.Token
}

// WithWaited returns the acquire command c with the time that its owner spent in the wait queue added. The time is
// recorded in the history and does not affect the state.
func (c Command) WithWaited(waited time.Duration) Command {
	c.Data = nil
	if waited > 0 {
		c.Data = []byte(waited.String())
	}
	return c
}

// WaitedText returns the time that the owner of an acquire spent in the wait queue, in the format of
// time.Duration.String, or "" if the owner did not wait.
func (c Command) WaitedText() string {
	if c.Kind != KindAcquire {
		return ""
	}
	return string(c.Data)
}

// WithHandoverTarget returns the release command c with its handover target set to owner, which is "" for an ordinary
// release. The target is recorded in the history and does not affect the state.
func (c Command) WithHandoverTarget(owner string) Command {
	c.Data = []byte(owner)
	return c
}

// HandoverTarget returns the owner that a release hands the lease over to, or "" if there is none.
func (c Command) HandoverTarget() string {
	if c.Kind != KindRelease {
		return ""
	}
	return string(c.Data)
}

// outcomeNames lists the outcomes of a release by their number in the log. The numbers never change.
var outcomeNames = []string{"", "succeeded", "failed", "interrupted"}

// WithOutcome returns the release command c with the outcome of the holder's work added. An unknown outcome is dropped.
// The outcome's number is stored in Order. Every build encodes Order for every command and ignores it in a release, so
// older members can still read and apply the entry.
func (c Command) WithOutcome(outcome string) Command {
	c.Order = Order{Number: uint64(max(slices.Index(outcomeNames, outcome), 0))}
	return c
}

// Outcome returns the outcome of a release, or "" if it has none that this build knows.
func (c Command) Outcome() string {
	if c.Kind != KindRelease || c.Order.Number >= uint64(len(outcomeNames)) {
		return ""
	}
	return outcomeNames[c.Order.Number]
}
