package rpc

import (
	"errors"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/renewal"
	"github.com/raftlease/raftlease/transport/link"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// HasRenewalLink reports whether StartRenew is likely to send its request. Only Renew and Acquire open
// the link.
func (l *linked) HasRenewalLink() bool { return l.renewals.link.Load() != nil }

// StartRenew is Renew for a valid request, by the rules of package async and over the link only. The member
// responds within timeout. If NotSent reports true for the error, the renewal was not executed, and Renew
// can still send it over HTTP.
func (l *linked) StartRenew(t *async.Task, r renewal.Request, timeout time.Duration, done func(wantedBy string, err error)) {
	c := l.renewals.link.Load()
	request, err := encodeRequest(linkRenew, timeout, &pb.RenewRequest{Name: r.Name, Owner: r.Owner, Token: r.Token, Ttl: durationpb.New(r.TTL)})
	if c == nil || err != nil {
		done("", notSentError{errDeclined})
		return
	}
	c.Start(t, request, func(answer []byte, err error) {
		if err == nil && len(answer) == 1 && answer[0] == linkAnswered { // an empty RenewResponse
			done("", nil)
			return
		}
		var res pb.RenewResponse
		if err == nil {
			err = decodeAnswer(answer, &res)
		}
		if link.NotSent(err) || errors.Is(err, errDeclined) {
			err = notSentError{err}
		}
		done(res.WantedBy, err)
	})
}
