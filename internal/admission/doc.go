// Package admission bounds what strangers can make a node keep: connections, and messages
// that have begun and do not end. Where a bound is reached nobody new is turned away:
// what has been useless for longest goes. So a flood costs its own connections first, and
// whoever does something can always do it. The work that they make waits in a Line,
// and for a Throttle while processors are short.
package admission
