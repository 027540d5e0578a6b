package web

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/leases/history"
)

// This file defines the messages of the stream. Times are milliseconds since 1970 by this node's wall clock, and
// durations are milliseconds.

// update is a stream message with the new events. Every update also contains the node's state and all members.
type update struct {
	Now     int64    `json:"now"`
	State   string   `json:"state"` // this and the next three fields are from cluster.Status
	Waiting string   `json:"waiting,omitempty"`
	Leader  string   `json:"leader"`
	Term    uint64   `json:"term"`
	Members []member `json:"members"`
	Events  []event  `json:"events,omitempty"`

	Warnings []cluster.Warning `json:"warnings,omitempty"`
}

type member struct {
	ID      string `json:"id"`
	Server  string `json:"server"` // identifies the member, which may share its ID
	Address string `json:"addr"`
	Voter   bool   `json:"voter"`
	Up      bool   `json:"up"`
	Leader  bool   `json:"leader,omitempty"`
	Self    bool   `json:"self,omitempty"`
}

type event struct {
	Index   uint64       `json:"index,omitempty"`
	At      int64        `json:"at"`
	Kind    history.Kind `json:"kind"`
	Name    string       `json:"name,omitempty"`
	Owner   string       `json:"owner,omitempty"`
	Token   uint64       `json:"token,omitempty"`
	TTL     int64        `json:"ttl,omitempty"`
	Held    int64        `json:"held,omitempty"`
	Waiters []string     `json:"line,omitempty"`
	Waiting int          `json:"waiting,omitempty"` // the number of waiters, of which Waiters lists the first
	ID      string       `json:"id,omitempty"`
	Was     string       `json:"was,omitempty"`
	Term    uint64       `json:"term,omitempty"`
	Gap     int64        `json:"gap,omitempty"`

	Outcome string `json:"outcome,omitempty"`

	Server    string `json:"server,omitempty"` // this and the next field are the server IDs of ID and Was
	WasServer string `json:"wasServer,omitempty"`
}

func newUpdate(s cluster.Status, events []history.Event) update {
	u := update{Now: time.Now().UnixMilli(), State: s.State, Waiting: s.Waiting, Leader: s.Leader, Term: s.Term, Members: []member{}, Warnings: s.Warnings}
	for _, m := range s.Members {
		u.Members = append(u.Members, member{
			ID: m.ID, Server: m.Server, Address: m.Address, Voter: m.Voter, Up: m.Up(), Leader: m.Leader, Self: m.ID == s.ID && m.Address == s.Address,
		})
	}
	slices.SortStableFunc(u.Members, func(a, b member) int { return strings.Compare(a.ID, b.ID) })
	for _, e := range events {
		u.Events = append(u.Events, event{
			Index: e.Index, At: e.At.UnixMilli(), Kind: e.Kind, Name: e.Name, Owner: e.Owner, Token: e.Token, TTL: e.TTL.Milliseconds(),
			Held: e.Held.Milliseconds(), Waiters: e.Waiters, ID: e.Node, Was: e.PreviousLeader, Term: e.Term, Gap: e.LeaderlessFor.Milliseconds(), Outcome: e.Outcome,
			Server: e.Server, WasServer: e.PreviousServer, Waiting: e.WaiterCount,
		})
	}
	return u
}

// snapshot is the first message, with the current state and the retained events. Its fields are followed by
//
//	"silent": [[name, left], …], "leases": [[name, owner, token, ttl, held, [waiting owner, …], handed over to, waiters], …]
//
// where held is -1 if this node does not know when the grant began. The last field counts all waiters, of which the list has
// only the first. A lease without waiters and without a handover omits the last three fields.
type snapshot struct {
	Self  string `json:"self"`
	Began int64  `json:"began"`
	Full  int64  `json:"full"`
	update
}

// writeSnapshot writes the first message. There may be 100,000 leases, so it encodes them one at a time.
func writeSnapshot(to io.Writer, s cluster.Status, p history.CurrentState) error {
	head, err := json.Marshal(snapshot{Self: s.ID, Began: p.Started.UnixMilli(), Full: p.CompleteSince.UnixMilli(), update: newUpdate(s, p.Events)})
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(to, 1<<16)
	w.Write(head[:len(head)-1]) // Flush reports any write error
	silent := [][]any{}
	separator := `,"leases":[`
	for l := range p.Leases {
		held := int64(-1)
		if !l.Since.IsZero() {
			held = max(time.Since(l.Since).Milliseconds(), 0)
		}
		fields := []any{l.Name, l.Owner, l.Token, l.TTL.Milliseconds(), held}
		if len(l.Waiters) > 0 || l.HandoverTarget != "" {
			fields = append(fields, append([]string{}, l.Waiters...), l.HandoverTarget, l.WaiterCount)
		}
		if l.Silent {
			silent = append(silent, []any{l.Name, l.Remaining.Milliseconds()})
		}
		text, err := json.Marshal(fields)
		if err != nil {
			return err
		}
		w.WriteString(separator)
		w.Write(text)
		separator = ","
	}
	if separator != "," {
		w.WriteString(separator)
	}
	text, err := json.Marshal(silent)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, `],"silent":%s}`, text)
	return w.Flush()
}
