package raftshim

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestReplica_AppendsWhenTheyAreDue(t *testing.T) {
	change := func(ids ...string) []byte {
		return raft.EncodeConfiguration(raft.Configuration{Servers: members(ids...)})
	}
	for _, c := range []struct {
		name   string
		to     string
		entry  raft.Log // the first that is not committed yet
		behind bool     // it is committed
		now    bool
	}{
		{name: "a voter gets everything", to: "a", now: true},
		{name: "one without a vote waits for the commit", to: "n1"},
		{name: "and not for what is committed", to: "n1", behind: true, now: true},
		{name: "so does one that is no member", to: "stranger"},
		{name: "one that gets a vote is needed for that", to: "n1", now: true,
			entry: raft.Log{Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{server("a"), server("n1")}})}},
		{name: "one that loses its vote waits, though raft has not used the change yet", to: "a",
			entry: raft.Log{Type: raft.LogConfiguration, Data: change("n1")}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := leads(t)
				e := c.entry
				e.Term, e.Index = r.raft.CurrentTerm(), r.raft.CommitIndex()+1
				if c.behind {
					e.Index--
				}
				due := make(chan error, 1)
				began := time.Now()
				go func() {
					due <- r.untilDue(c.to, &raft.AppendEntriesRequest{Term: e.Term, Entries: []*raft.Log{&e}})
				}()
				time.Sleep(time.Second)
				select {
				case err := <-due:
					if err != nil || !c.now {
						t.Errorf("sent before it was committed: %v", err)
					}
				default:
					if c.now {
						t.Error("held back")
					}
					if err := r.raft.Apply(nil, 0).Error(); err != nil {
						t.Fatal(err)
					}
					if err := <-due; err != nil || time.Since(began) > time.Second+2*commitLook {
						t.Errorf("sent %v after it was committed: %v", time.Since(began)-time.Second, err)
					}
				}
				if err := r.raft.Shutdown().Error(); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// An append that waits keeps nobody from closing, and is not sent by a leader that was
// deposed: its entry may be replaced.
func TestReplica_AppendsNothingInALaterTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := leads(t)
		term, next := r.raft.CurrentTerm(), r.raft.CommitIndex()+1
		req := &raft.AppendEntriesRequest{Term: term - 1, Entries: []*raft.Log{{Index: next - 1, Term: term - 1}}}
		if err := r.untilDue("n1", req); !errors.Is(err, raft.ErrLeadershipLost) {
			t.Errorf("entries of an earlier term: %v, want %v", err, raft.ErrLeadershipLost)
		}
		due := make(chan error, 1)
		go func() {
			due <- r.untilDue("n1", &raft.AppendEntriesRequest{Term: term, Entries: []*raft.Log{{Index: next, Term: term}}})
		}()
		time.Sleep(time.Second)
		if err := r.raft.Shutdown().Error(); err != nil {
			t.Error(err)
		}
		if err := <-due; !errors.Is(err, raft.ErrLeadershipLost) {
			t.Errorf("raft has stopped: %v, want %v", err, raft.ErrLeadershipLost)
		}
	})
}

// snapshotPeer accepts every snapshot.
type snapshotPeer struct{ Transport }

func (snapshotPeer) InstallSnapshot(raft.ServerID, raft.ServerAddress, *raft.InstallSnapshotRequest, *raft.InstallSnapshotResponse, io.Reader) error {
	return nil
}

func TestReplica_SendsNothingBeforeAnAdditionHasCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := leads(t)
		defer func() { _ = r.raft.Shutdown().Error() }()
		r.Transport = snapshotPeer{}
		trans, term := r, r.raft.CurrentTerm()
		for what, send := range map[string]func() error{
			"committed entries": func() error {
				return r.untilDue("n1", &raft.AppendEntriesRequest{Term: term, Entries: []*raft.Log{{Index: 1, Term: 1}}})
			},
			"a snapshot": func() error {
				return trans.InstallSnapshot("n1", "n1", &raft.InstallSnapshotRequest{Term: term}, nil, nil)
			},
		} {
			began := time.Now()
			r.adding.Store(new("n1"))
			time.AfterFunc(time.Second, func() { r.adding.Store(nil) })
			if err := send(); err != nil || time.Since(began) < time.Second {
				t.Errorf("sent %s after %v: %v", what, time.Since(began), err)
			}
		}
	})
}
