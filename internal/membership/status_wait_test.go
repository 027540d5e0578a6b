package membership

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/network/secure"
)

// declaringRegistry relies on an operator to declare a disk lost, as a database does.
type declaringRegistry struct {
	cluster.Registry
	cluster.Declarer
}

// A new replica that waits for a missing voter warns once if the wait may need an operator's command.
func TestWaitStatus_WarnsAboutClusterGone(t *testing.T) {
	for _, needsOperator := range []bool{true, false} {
		memory, in := newRegistry()
		voters := votingMembers("b")
		place, err := memory.Start("b").Place(t.Context(), cluster.Replica{})
		if err != nil {
			t.Fatal(err)
		}
		voters[0].Place = place
		if err := in.Registry().Swap(t.Context(), cluster.Record{}, recordWith(voters)); err != nil {
			t.Fatal(err)
		}
		want := ""
		if needsOperator {
			in, want = cluster.Recorded(declaringRegistry{Registry: in.Registry()}), "raftlease cluster gone "+place
		}
		var warnings strings.Builder
		m := newTestMembership(t, in, nil)
		m.cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &warnings, Level: hclog.Warn})
		assertWaits(t, m, "are missing")
		m.resolver.waitStatus.set(m.WaitReason())
		if got := warnings.String(); !containsOrBothEmpty(got, want) || strings.Count(got, "\n") > 1 {
			t.Errorf("got the warnings %q, want only %q", got, want)
		}
	}
}

// A replica with a wrong secret was deleted long ago, and its address is no longer probed. Now two voters fail.
func TestWaitStatus_ForgetsFormerAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRestartedVoter(t, threeFounders, nil)
		m.waitStatus.recordProbeResult("former:7400", &secure.DeniedError{Reason: "another secret"})
		assertWaits(t, m, "start them")
	})
}

func TestWaitStatus_NamesEmptiedVoters(t *testing.T) {
	for _, joined := range []string{"", "x"} {
		synctest.Test(t, func(t *testing.T) {
			m := newRestartedVoter(t, threeFounders, fakePeers{"b:7400": {From: Server{ID: "new", Node: "b"}, Cluster: joined}})
			assertWaits(t, m, "b runs with a new data directory")
			if reason := m.WaitReason(); strings.Contains(reason, "c runs") {
				t.Errorf("node c is down, but the reason is %q", reason)
			}
		})
	}
}

// A restored node that has seen the previous cluster warns when it loses sight of it, and does not start.
func TestWaitStatus_WarnsAboutAnEarlyRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peers := fakePeers{"b:7400": {From: runningServer("b"), Cluster: "x", KnowsLeader: true}}
		m := newTestMembership(t, threeFounders, peers)
		var warnings strings.Builder
		m.cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &warnings, Level: hclog.Warn})
		m.ids.id = NewSuccessorIdentity(Ancestry{Clusters: []string{"x"}}, 1, 0)
		for _, want := range []string{"still in cluster x", "may only be unreachable"} {
			assertWaits(t, m, want)
			if !strings.Contains(warnings.String(), want) {
				t.Errorf("got the warnings %q, want %q", &warnings, want)
			}
			time.Sleep(restoreElectionWait)
			clear(peers)
		}
	})
}

// captureWarnings returns the buffer to which cfg logs its warnings from now on.
func captureWarnings(cfg *Config) *strings.Builder {
	var warnings strings.Builder
	cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &warnings, Level: hclog.Warn})
	return &warnings
}

func TestUnreachable_WarnsOnceWithErrorAndRemedy(t *testing.T) {
	for name, c := range map[string]struct {
		in           cluster.Cluster
		listen, want string
	}{
		"closed port": {threeFounders, "a:7400", "b:7400 (" + net.ErrClosed.Error()},
		"firewall":    {cluster.Founders("a:7400", "b:7400", blackHoleAddress), "a:7400", "hole:7400 (context deadline exceeded)"},
		"loopback":    {threeFounders, "127.0.1.1:7400", "own address is 127.0.1.1:7400"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newTestMembership(t, c.in, nil)
				m.cfg.Listen = c.listen
				warnings := captureWarnings(m.resolver.cfg)
				assertWaits(t, m, "b:7400")
				if warnings.Len() > 0 {
					t.Errorf("warned at once: %s", warnings)
				}
				for range 20 {
					time.Sleep(silenceLimit)
					assertWaits(t, m, c.want)
				}
				if got := warnings.String(); !strings.Contains(got, c.want) || !strings.Contains(got, "--listen") || strings.Count(got, "\n") != 1 {
					t.Errorf("got the warnings %q, want one with %q and --listen", got, c.want)
				}
			})
		})
	}
}

func TestUnreachable_BlamesNoFirewallWithoutHTTP2(t *testing.T) {
	t.Setenv("GODEBUG", "http2client=0")
	synctest.Test(t, func(t *testing.T) {
		w := newWaitStatus(&Config{Cluster: threeFounders, Listen: "a:7400"})
		w.recordProbeResult("b:7400", net.ErrClosed)
		time.Sleep(silenceLimit)
		if got := w.describeUnreachable([]string{"b:7400"}); !strings.Contains(got, "http2client=0") || strings.Contains(got, "firewall") {
			t.Errorf("the advice is %q, want the setting and no firewall", got)
		}
	})
}

// If no name resolves, DNS is the only remedy. One other error is enough for the whole advice.
func TestUnreachable_BlamesOnlyDNSForFailedLookups(t *testing.T) {
	lookup := fmt.Errorf("dial: %w", &net.DNSError{Err: "no such host", IsNotFound: true})
	for other, wantFirewall := range map[error]bool{lookup: false, net.ErrClosed: true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWaitStatus(&Config{Cluster: threeFounders, Listen: "a:7400"})
			w.recordProbeResult("b:7400", lookup)
			w.recordProbeResult("c:7400", other)
			time.Sleep(silenceLimit)
			got := w.describeUnreachable([]string{"b:7400", "c:7400"})
			if !strings.Contains(got, "DNS") || strings.Contains(got, "firewall") != wantFirewall || strings.Contains(got, "--listen") != wantFirewall {
				t.Errorf("with the second error %q, the advice is %q", other, got)
			}
		})
	}
}

// Errors that always differ do not flood the log, and a node that responds is no longer called unreachable.
func TestUnreachable_ChangingErrors(t *testing.T) {
	for _, last := range []error{nil, &secure.DeniedError{Reason: "wrong secret"}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWaitStatus(&Config{Cluster: threeFounders, Listen: "a:7400"})
			warnings := captureWarnings(w.cfg)
			probe := func(err error) {
				w.recordProbeResult("b:7400", err)
				w.setWaitingFor("waiting", threeFounders.Founders())
				time.Sleep(time.Second)
			}
			for port := range 180 {
				probe(fmt.Errorf("connection from port %d was reset", port))
			}
			if got := strings.Count(warnings.String(), "\n"); got != 3 {
				t.Errorf("%d warnings in 3 minutes, want 3", got)
			}
			probe(last)
			if got := fmt.Sprint(w.currentReason()); strings.Contains(got, "cannot reach") {
				t.Errorf("after the result %v, the reason is %q", last, got)
			}
		})
	}
}
