// Package granter is the half of a node that runs only while it leads: it
// decides grants, renewals and expiries for one term.
//
// Deadlines live here, in memory, on a clock that can only be slow. The
// replicated state has no times; it is changed only through the log. What is
// promised (docs/DESIGN.md has the argument):
//
//   - A grant lasts at least its ttl from every moment at which it was granted or
//     renewed (G3). After a change of leader every grant gets a fresh full ttl.
//   - A renewal writes nothing to the log. It moves the deadline first and is
//     answered only after a majority confirmed that no later term has begun.
//   - A refusal is confirmed in the same way, so it was true when it was given.
//   - Only a committed Expire frees a name, and only in the term that decided it.
//
// A Granter serves exactly one term. When that term is over every request is
// answered with ErrNotLeader, and a new leader has a new Granter.
//
// To read: request.go says what can be asked, and call.go how a request waits for its answer.
// acquire.go, together.go, renew.go, write.go, read.go and handover.go have a method for each verb, which
// is called with the granter's lock held. slot.go and queue.go hold what is known about
// a name, and expire.go ends grants. There are two ways to be certain of an answer:
// confirm.go asks the voters, proposer.go writes to the log.
package granter
