package replica

import (
	"math/rand/v2"

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/internal/leases/unanswered"
)

// assignCallID gives an acquire an ID with which this node can abandon it. An acquire that has an ID is left to the
// client that chose it, because that client may still get the grant through another member.
func (o *operation) assignCallID() {
	if (o.req.Verb == granter.Acquire || o.req.Verb == granter.AcquireAll) && o.req.CallID == 0 {
		o.req.CallID, o.ownsCallID = rand.Uint64(), true
	}
}

// abandonUnanswered abandons an acquire with an unanswered attempt as soon as its caller has no grant from it. o has
// just ended with a and err. The granter's abandon.go shows why that is safe.
func (o *operation) abandonUnanswered(a granter.Response, err error) {
	if o.req.Verb == granter.Release && err == nil {
		for _, call := range o.r.unanswered.NoteRelease(o.req.Name, o.req.Owner, o.req.Token) {
			o.r.abandon(o.sentTo, call)
		}
	}
	if !o.ownsCallID || o.unansweredBy == "" {
		return
	}
	call, tokens := unanswered.Call{ID: o.req.CallID, Owner: o.req.Owner, Names: o.req.Names}, a.Tokens
	if o.req.Verb == granter.Acquire {
		call.Names, tokens = []string{o.req.Name}, []uint64{a.Token}
	}
	switch {
	case err != nil:
		o.r.abandon(o.unansweredBy, call)
	case o.unansweredBy == o.sentTo: // a former leader neither executes a forwarded attempt nor passes it on
		o.r.unanswered.Add(call, tokens)
	}
}

// abandon asks the server id to end any grant that it made for call. It does not wait, and sends the request once: only
// the leader that made the grant can end it early, and retries by thousands of canceled waiters would burden the next
// one. The request ends with the link at the latest.
func (r *Replica) abandon(id string, call unanswered.Call) {
	req := granter.Request{Verb: granter.Abandon, Names: call.Names, Owner: call.Owner, CallID: call.ID}
	r.startOnServer(async.New(r.ctx), id, req, func(granter.Response, error) {})
}
