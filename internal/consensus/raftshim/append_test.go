package raftshim

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// appendEntry sends one entry to the server id, as raft would in term.
func appendEntry(trans *raftTransport, id string, term uint64, e *raft.Log) error {
	req := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: e.Index - 1, Entries: []*raft.Log{e}}
	return trans.AppendEntries(raft.ServerID(id), raft.ServerAddress(id), req, &raft.AppendEntriesResponse{})
}

func TestTransport_NonVotersWaitForTheCommit(t *testing.T) {
	change := func(ids ...string) []byte {
		return raft.EncodeConfiguration(raft.Configuration{Servers: members(ids...)})
	}
	for _, c := range []struct {
		name      string
		to        string
		entry     raft.Log // the first uncommitted entry
		committed bool     // send the entry at the commit index instead of the first uncommitted entry
		atOnce    bool
	}{
		{name: "a voter gets everything", to: "a", atOnce: true},
		{name: "a non-voter waits for the commit", to: "n1"},
		{name: "a non-voter gets committed entries", to: "n1", committed: true, atOnce: true},
		{name: "a non-member waits for the commit", to: "unknown"},
		{name: "a non-voter gets its own promotion", to: "n1", atOnce: true,
			entry: raft.Log{Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{server("a"), server("n1")}})}},
		{name: "a demoted voter waits, although raft has not adopted the change yet", to: "a",
			entry: raft.Log{Type: raft.LogConfiguration, Data: change("n1")}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				trans := startLeader(t)
				trans.Transport = &recordingPeer{}
				e := c.entry
				e.Term, e.Index = trans.raft.CurrentTerm(), trans.raft.CommitIndex()+1
				if c.committed {
					e.Index--
				}
				sent := make(chan error, 1)
				began := time.Now()
				go func() {
					sent <- appendEntry(trans, c.to, e.Term, &e)
				}()
				time.Sleep(time.Second)
				select {
				case err := <-sent:
					if err != nil || !c.atOnce {
						t.Errorf("sent before it was committed: %v", err)
					}
				default:
					if c.atOnce {
						t.Error("held back")
					}
					if err := trans.raft.Apply(nil, 0).Error(); err != nil {
						t.Fatal(err)
					}
					if err := <-sent; err != nil || time.Since(began) > time.Second+2*commitPollInterval {
						t.Errorf("sent %v after it was committed: %v", time.Since(began)-time.Second, err)
					}
				}
				if err := trans.raft.Shutdown().Error(); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// A waiting append does not block the shutdown. A deposed leader drops the append, because the next leader may replace
// its entry.
func TestTransport_DropsAWaitingAppendAfterItsTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trans := startLeader(t)
		term, next := trans.raft.CurrentTerm(), trans.raft.CommitIndex()+1
		req := &raft.AppendEntriesRequest{Term: term - 1, Entries: []*raft.Log{{Index: next - 1, Term: term - 1}}}
		if err := trans.waitUntilSendable("n1", req); !errors.Is(err, raft.ErrLeadershipLost) {
			t.Errorf("entries of an earlier term: %v, want %v", err, raft.ErrLeadershipLost)
		}
		sent := make(chan error, 1)
		go func() {
			sent <- trans.waitUntilSendable("n1", &raft.AppendEntriesRequest{Term: term, Entries: []*raft.Log{{Index: next, Term: term}}})
		}()
		time.Sleep(time.Second)
		if err := trans.raft.Shutdown().Error(); err != nil {
			t.Error(err)
		}
		if err := <-sent; !errors.Is(err, raft.ErrLeadershipLost) {
			t.Errorf("raft has stopped: %v, want %v", err, raft.ErrLeadershipLost)
		}
	})
}

// snapshotPeer is a recordingPeer that also handles InstallSnapshot, by returning its err field.
type snapshotPeer struct{ *recordingPeer }

func (p snapshotPeer) InstallSnapshot(raft.ServerID, raft.ServerAddress, *raft.InstallSnapshotRequest, *raft.InstallSnapshotResponse, io.Reader) error {
	return p.err
}

func (snapshotPeer) RequestPreVote(raft.ServerID, raft.ServerAddress, *raft.RequestPreVoteRequest, *raft.RequestPreVoteResponse) error {
	return nil
}

func TestTransport_SendsNothingBeforeAnAdditionCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trans := startLeader(t)
		defer func() { _ = trans.raft.Shutdown().Error() }()
		trans.Transport = snapshotPeer{&recordingPeer{}}
		term := trans.raft.CurrentTerm()
		for what, send := range map[string]func() error{
			"committed entries": func() error {
				return appendEntry(trans, "n1", term, &raft.Log{Index: 1, Term: 1})
			},
			"a snapshot": func() error {
				return trans.InstallSnapshot("n1", "n1", &raft.InstallSnapshotRequest{Term: term}, nil, nil)
			},
		} {
			began := time.Now()
			trans.pendingAddition.Store(new("n1"))
			time.AfterFunc(time.Second, func() { trans.pendingAddition.Store(nil) })
			if err := send(); err != nil || time.Since(began) < time.Second {
				t.Errorf("sent %s after %v: %v", what, time.Since(began), err)
			}
		}
	})
}

// outageHost is the Host of the leader "a", whose peers respond to pings only after a certain time.
type outageHost struct {
	stubHost
	outageEnd time.Time
}

func (outageHost) Leadership() (string, context.Context) { return "a", context.Background() }

func (h outageHost) Ping(context.Context, string) error {
	if time.Now().Before(h.outageEnd) {
		return errors.New("timeout")
	}
	return nil
}

// sendsToFollower holds the two ways in which raft replicates to the server "n1".
var sendsToFollower = map[string]func(trans *raftTransport, term uint64) error{
	"append": func(trans *raftTransport, term uint64) error {
		return appendEntry(trans, "n1", term, &raft.Log{Index: 1, Term: 1})
	},
	"snapshot": func(trans *raftTransport, term uint64) error {
		return trans.InstallSnapshot("n1", "n1", &raft.InstallSnapshotRequest{Term: term}, nil, nil)
	},
}

// G9, upstream issue 494: raft sees an outage as one failure, so its backoff does not delay a follower that returns.
func TestTransport_FailureReturnsWhenTheFollowerDoes(t *testing.T) {
	const outage = time.Minute
	for name, send := range sendsToFollower {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				trans, down := startLeader(t), errors.New("connection refused")
				defer func() { _ = trans.raft.Shutdown().Error() }()
				began := time.Now()
				trans.Transport = snapshotPeer{&recordingPeer{err: down}}
				trans.cfg.Self, trans.cfg.Host = "a", outageHost{outageEnd: began.Add(outage)}
				err := send(trans, trans.raft.CurrentTerm())
				if took := time.Since(began); !errors.Is(err, down) || took < outage || took > outage+pingRetryPause {
					t.Errorf("got %v after %v, want %v after %v", err, took, down, outage)
				}
			})
		})
	}
}

// failedDiskPeer is a follower that cannot store entries.
type failedDiskPeer struct{ Transport }

func (failedDiskPeer) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse) error {
	*res = raft.AppendEntriesResponse{Term: req.Term}
	return nil
}

// Rule 30: raft backs off only for the first few appends that a follower cannot store. A pause follows each later one.
func TestTransport_LimitsTheBackoffForAFailedDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trans := startLeader(t)
		defer func() { _ = trans.raft.Shutdown().Error() }()
		trans.Transport = failedDiskPeer{}
		req := &raft.AppendEntriesRequest{Term: trans.raft.CurrentTerm(), Entries: []*raft.Log{{Index: 1, Term: 1}}}
		for i := range 3 * maxReportedFailures {
			var res raft.AppendEntriesResponse
			began, limited := time.Now(), i >= maxReportedFailures
			err := trans.AppendEntries("n1", "n1", req, &res)
			if took := time.Since(began); err != nil || res.Success || res.NoRetryBackoff != limited || (took > 0) != limited {
				t.Errorf("append %d: got %+v and %v after %v", i, res, err, took)
			}
		}
	})
}

// sizeLimitedPeer is a follower behind a path that drops large packets until a certain time. Pings pass.
type sizeLimitedPeer struct {
	Transport
	repairedAt time.Time
}

func (p sizeLimitedPeer) sendLarge() error {
	if time.Now().Before(p.repairedAt) {
		time.Sleep(100 * time.Millisecond)
		return errors.New("timeout")
	}
	return nil
}

func (p sizeLimitedPeer) AppendEntries(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error {
	return p.sendLarge()
}

func (p sizeLimitedPeer) InstallSnapshot(raft.ServerID, raft.ServerAddress, *raft.InstallSnapshotRequest, *raft.InstallSnapshotResponse, io.Reader) error {
	return p.sendLarge()
}

func (p sizeLimitedPeer) RequestPreVote(_ raft.ServerID, _ raft.ServerAddress, req *raft.RequestPreVoteRequest, _ *raft.RequestPreVoteResponse) error {
	if len(req.Addr) < 1400 {
		return nil
	}
	return p.sendLarge()
}

// Rule 30: raft sees only a few failures if a follower responds to pings while its appends or snapshots fail.
func TestTransport_ReportsFewFailuresOfAFollowerThatResponds(t *testing.T) {
	for name, send := range sendsToFollower {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				trans := startLeader(t)
				defer func() { _ = trans.raft.Shutdown().Error() }()
				trans.cfg.Self, trans.cfg.Host = "a", outageHost{}
				for range 2 {
					repairedAt, failures := time.Now().Add(time.Minute), 0
					trans.Transport = sizeLimitedPeer{repairedAt: repairedAt}
					for send(trans, trans.raft.CurrentTerm()) != nil {
						failures++
					}
					if late := time.Since(repairedAt); failures == 0 || failures > maxReportedFailures || late > 2*appendRetryPause {
						t.Errorf("succeeded %v after the repair, with %d failures", late, failures)
					}
				}
			})
		})
	}
}
