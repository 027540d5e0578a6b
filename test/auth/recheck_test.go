package auth

// This file shows what happens to open connections when certificates expire, are revoked or lose their CA.

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// recheckLimit is the time within which the manual promises to close the connections of an untrusted certificate.
const recheckLimit = 4 * time.Minute

// holdLease holds a lease until the test ends, and returns a function that reports whether it is still held.
func holdLease(t *testing.T, store lease.Store, name string) (isHeld func() bool) {
	h, err := lease.Lock(t.Context(), store, lease.Job{Name: name, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { h.Unlock() })
	return func() bool { return h.Context().Err() == nil }
}

// twoCAs is a node that trusts two CAs, with a client of each that holds a lease. The second client is the suspect.
type twoCAs struct {
	first, second      *tls.Certificate
	suspect            *tls.Certificate
	node, suspectFiles *certificateFiles
}

func (s twoCAs) trustBoth(more ...[]byte) {
	s.node.trust(append([][]byte{pemOf(s.first), pemOf(s.second)}, more...)...)
}

func TestTLS_UntrustedCertificateLosesItsLeases(t *testing.T) {
	const hour = time.Hour
	for name, test := range map[string]struct {
		life    time.Duration // of the suspect's certificate
		event   func(*testing.T, twoCAs)
		shutOut bool
	}{
		"revoked":    {hour, func(t *testing.T, s twoCAs) { s.trustBoth(revocationListOf(t, s.second, s.suspect)) }, true},
		"CA removed": {hour, func(_ *testing.T, s twoCAs) { s.node.trust(pemOf(s.first)) }, true},
		"expired":    {time.Minute, func(*testing.T, twoCAs) { time.Sleep(time.Minute) }, true},
		"renewed two minutes late": {time.Minute, func(t *testing.T, s twoCAs) {
			time.Sleep(3 * time.Minute)
			s.suspectFiles.install(issueCertificate(t, s.second, "client."+clusterName))
		}, false},
		"CA missing for two minutes": {hour, func(_ *testing.T, s twoCAs) {
			s.node.trust(pemOf(s.first))
			time.Sleep(2 * time.Minute)
			s.trustBoth()
		}, false},
		"CA file partly written": {hour, func(_ *testing.T, s twoCAs) { s.node.trust(pemOf(s.first), pemOf(s.second)[:100]) }, false},
		"CA file missing":        {hour, func(_ *testing.T, s twoCAs) { os.Remove(filepath.Join(s.node.dir, "ca")) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.InMemory(t, nodetest.ABC[:1], func(t *testing.T, c *nodetest.Cluster) {
				s := twoCAs{first: issueCertificate(t, nil, ""), second: issueCertificate(t, nil, "")}
				node, open := startWithFiles(t, c, s.first)
				s.node, s.suspect = node, issueCertificateUntil(t, s.second, "client."+clusterName, time.Now().Add(test.life))
				s.suspectFiles = newCertificateFiles(t, s.suspect, s.first)
				s.trustBoth()
				otherHolds := holdLease(t, open(newCertificateFiles(t, issueCertificate(t, s.first, "client."+clusterName), s.first)), "other")
				suspectHolds := holdLease(t, open(s.suspectFiles), "suspect")

				test.event(t, s)
				time.Sleep(recheckLimit + lease.DefaultTTL)
				if !otherHolds() || suspectHolds() == test.shutOut {
					t.Errorf("the suspect holds its lease: %t, want %t; the other client: %t", suspectHolds(), !test.shutOut, otherHolds())
				}
				if err := tryAcquire(t, open(s.suspectFiles)); errors.Is(err, lease.ErrDenied) != test.shutOut {
					t.Errorf("a new connection gets the error %v; want it denied: %t", err, test.shutOut)
				}
			})
		})
	}
}

func TestTLS_RevokedLeaderIsReplaced(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	nodetest.InMemory(t, nodetest.ABC, func(t *testing.T, c *nodetest.Cluster) {
		authority := issueCertificate(t, nil, "")
		certificates, files := map[string]*tls.Certificate{}, map[string]*certificateFiles{}
		for _, id := range nodetest.ABC {
			certificates[id] = issueCertificate(t, authority, clusterName)
			files[id] = newCertificateFiles(t, certificates[id], authority)
			c.TLS = files[id].source()
			c.Start(id)
		}
		c.Ready()
		files["client"] = newCertificateFiles(t, issueCertificate(t, authority, "client."+clusterName), authority)
		holds := holdLease(t, c.Client(client.Config{Addrs: slices.Sorted(maps.Values(c.Peers)), TLS: files["client"].source()}), "job")

		leader := c.Leader()
		for _, f := range files {
			f.trust(pemOf(authority), revocationListOf(t, authority, certificates[leader.ID()]))
		}
		time.Sleep(recheckLimit + lease.DefaultTTL)
		if leads := nodetest.Parts(leader).Replica.Serves(); leads || !holds() {
			t.Errorf("the revoked node leads: %t; the client holds its lease: %t", leads, holds())
		}
	})
}

// All certificates last 10 minutes, and are replaced after 7, so connections keep outliving the one that opened them.
func TestTLS_ShortCertificatesKeepLeases(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	nodetest.InMemory(t, nodetest.ABC, func(t *testing.T, c *nodetest.Cluster) {
		authority := issueCertificate(t, nil, "")
		issue := func(name string) *tls.Certificate {
			return issueCertificateUntil(t, authority, name, time.Now().Add(10*time.Minute))
		}
		nodes, open := startWithFiles(t, c, authority)
		nodes.install(issue(clusterName))
		rollingRestart(c)
		clients := newCertificateFiles(t, issue("client."+clusterName), authority)
		cl := open(clients)
		holds := holdLease(t, cl, "job")
		for range 4 {
			for range 7 * 12 {
				time.Sleep(5 * time.Second)
				if err := tryAcquire(t, cl); err != nil || !holds() {
					t.Fatalf("a call gets the error %v; the lease is held: %t", err, holds())
				}
			}
			nodes.install(issue(clusterName))
			clients.install(issue("client." + clusterName))
		}
	})
}

// A fault that says nothing about the peers would close all connections at once, and no new one could be opened.
func TestTLS_FaultOfTheOwnConfigurationKeepsConnections(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	down := errors.New("the service is down")
	stepClock := func(step time.Duration) func(*tls.Config, *atomic.Bool) (*tls.Config, error) {
		return func(cfg *tls.Config, faulty *atomic.Bool) (*tls.Config, error) {
			cfg.Time = func() time.Time {
				if faulty.Load() {
					return time.Now().Add(step)
				}
				return time.Now()
			}
			return cfg, nil
		}
	}
	for name, edit := range map[string]func(cfg *tls.Config, faulty *atomic.Bool) (*tls.Config, error){
		"the source of certificates is down": func(cfg *tls.Config, faulty *atomic.Bool) (*tls.Config, error) {
			if faulty.Load() {
				return nil, down
			}
			return cfg, nil
		},
		"the responder of VerifyConnection is down": func(cfg *tls.Config, faulty *atomic.Bool) (*tls.Config, error) {
			if faulty.Load() {
				cfg.VerifyConnection = func(tls.ConnectionState) error { return down }
			}
			return cfg, nil
		},
		"the clocks step back":  stepClock(-48 * time.Hour),
		"the clocks step ahead": stepClock(48 * time.Hour),
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.InMemory(t, nodetest.ABC, func(t *testing.T, c *nodetest.Cluster) {
				authority := issueCertificate(t, nil, "")
				load := newCertificateFiles(t, issueCertificate(t, authority, clusterName), authority).source()
				var faulty atomic.Bool
				c.TLS = func() (*tls.Config, error) {
					cfg, _ := load() // Start reports a missing configuration
					return edit(cfg.Clone(), &faulty)
				}
				for _, id := range nodetest.ABC {
					c.Start(id)
				}
				c.Ready()
				holds := holdLease(t, c.Leader(), "job")
				time.Sleep(time.Minute)
				faulty.Store(true)
				time.Sleep(recheckLimit + time.Minute)
				if !holds() {
					t.Error("the lease was lost")
				}
			})
		})
	}
}
