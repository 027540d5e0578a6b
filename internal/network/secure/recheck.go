package secure

import (
	"crypto/tls"
	"crypto/x509"
	"math/rand/v2"
	"sync/atomic"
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
	chain := conn.ConnectionState().PeerCertificates
	if len(chain) == 0 {
		return conn
	}
	opened := time.Now()
	wall := opened
	if handshake.Time != nil {
		wall = handshake.Time()
	}
	var closed atomic.Bool
	var timer atomic.Pointer[time.Timer]
	failures := 0
	var recheck func()
	recheck = func() {
		if cfg, err := c.currentConfig(); err == nil {
			cfg.Time = func() time.Time { return wall.Add(time.Since(opened)) }
			failures++
			if _, err := verifyChain(cfg, trusted(cfg), chain, x509.ExtKeyUsageAny); err == nil {
				failures = 0
			}
		}
		if failures > maxFailedRechecks {
			conn.Close()
		} else if !closed.Load() {
			timer.Store(time.AfterFunc(recheckInterval, recheck))
		}
	}
	conn.onClose = func() {
		closed.Store(true)
		timer.Load().Stop()
	}
	timer.Store(time.AfterFunc(recheckInterval+rand.N(recheckInterval), recheck)) // connections that began together end apart
	return conn
}
