package secure

import (
	"crypto/tls"
	"crypto/x509"
	"math/rand/v2"
	"sync"
	"time"
)

const (
	// recheckInterval is how often the certificate of an open connection is verified again.
	recheckInterval = 30 * time.Second
	// maxFailedRechecks keeps a connection for three minutes, in which the CA files of different machines may disagree.
	maxFailedRechecks = 6
)

// closeWhenUntrusted closes conn once its peer's certificate has been untrusted for three minutes: because it has expired or
// was revoked, or because its CA was removed. handshake is the configuration that conn was opened with, and trusted selects
// the CAs for this side of a connection.
//
// A fault that says nothing about the peer must not close connections, because it would close all of them. So the check
// ignores an error of the TLS function, calls no callback, and counts the time since the handshake on the monotonic clock.
func (c *Certificates) closeWhenUntrusted(conn *Conn, handshake *tls.Config, trusted func(*tls.Config) *x509.CertPool) *Conn {
	if conn.peer.Role == Stranger { // it has no rights to lose
		return conn
	}
	r := &rechecker{certificates: c, trusted: trusted, conn: conn, opened: time.Now()}
	r.openedByWallClock = r.opened
	if handshake.Time != nil {
		r.openedByWallClock = handshake.Time()
	}
	conn.onClose = r.stop
	r.schedule(recheckInterval + rand.N(recheckInterval)) // connections that began together end apart
	return conn
}

// timedConfig is a configuration, or nil after an error, with the time at which it was loaded.
type timedConfig struct {
	config *tls.Config
	loaded time.Time
}

// recentConfig is like currentConfig, but returns nil after an error, and reuses its result for a second. Otherwise
// thousands of connections would each read a damaged file again.
func (c *Certificates) recentConfig() *tls.Config {
	recent := c.recent.Load()
	if recent == nil || time.Since(recent.loaded) >= time.Second {
		cfg, _ := c.currentConfig() // the next handshake reports the error
		recent = &timedConfig{cfg, time.Now()}
		c.recent.Store(recent)
	}
	return recent.config.Clone()
}

// rechecker verifies the peer's certificate of one connection at intervals.
type rechecker struct {
	certificates              *Certificates
	trusted                   func(*tls.Config) *x509.CertPool
	conn                      *Conn
	opened, openedByWallClock time.Time
	failures                  int // consecutive

	mu      sync.Mutex
	timer   *time.Timer
	stopped bool
}

func (r *rechecker) schedule(delay time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.stopped {
		r.timer = time.AfterFunc(delay, r.recheck)
	}
}

func (r *rechecker) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
	r.timer.Stop()
}

func (r *rechecker) recheck() {
	if cfg := r.certificates.recentConfig(); cfg != nil {
		cfg.Time = func() time.Time { return r.openedByWallClock.Add(time.Since(r.opened)) }
		r.failures++
		if _, err := verifyChain(cfg, r.trusted(cfg), r.conn.ConnectionState().PeerCertificates, x509.ExtKeyUsageAny); err == nil {
			r.failures = 0
		}
	}
	if r.failures > maxFailedRechecks {
		r.conn.Close() // calls stop
	}
	r.schedule(recheckInterval)
}
