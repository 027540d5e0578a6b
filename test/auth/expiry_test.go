package auth

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

// A node warns before and after its certificate expires, until it is renewed. The other members relay the warning,
// because no new client can connect to that node.
func TestTLS_WarnsOfExpiry(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC[:2], func(t *testing.T, c *nodetest.Cluster) {
		const service = "leases.example"
		authority, roots := issueCertificate(t, nil, ""), x509.NewCertPool()
		roots.AddCert(authority.Leaf)
		config := func(c *tls.Certificate) *tls.Config {
			return &tls.Config{ServerName: service, RootCAs: roots, Certificates: []tls.Certificate{*c}}
		}
		end := time.Now().Add(time.Minute)
		lasting := config(issueCertificate(t, authority, service))
		var configOfB atomic.Pointer[tls.Config]
		configOfB.Store(config(issueCertificateUntil(t, authority, service, end)))
		c.TLS = func() (*tls.Config, error) { return lasting, nil }
		c.Start("a")
		c.TLS = func() (*tls.Config, error) { return configOfB.Load(), nil }
		b := c.Start("b")
		c.Ready()
		cl := c.Client(client.Config{Addrs: []string{c.Peers["a"]}, TLS: func() (*tls.Config, error) { return lasting, nil }})
		checkWarning := func(text string, expiry time.Time) {
			t.Helper()
			time.Sleep(10 * time.Second)
			s, err := cl.Status(nodetest.Context(t), c.Peers["a"])
			found := slices.ContainsFunc(s.Warnings, func(w cluster.Warning) bool {
				return w.Kind == cluster.WarningCertificate && w.Node == "b" && strings.Contains(w.Text, text)
			})
			if err != nil || found != (text != "") || !s.CertificateExpiry.Equal(authority.Leaf.NotAfter) {
				t.Errorf("status %+v, error %v, want the warning %q", s, err, text)
			}
			if !slices.ContainsFunc(b.Metrics(), func(m raftlease.Metric) bool {
				return m.Name == "raftlease_certificate_expiry_timestamp_seconds" && m.Value == float64(expiry.Unix())
			}) {
				t.Errorf("no metric says that the certificate expires at %v", expiry)
			}
		}
		checkWarning("expires at", end)
		time.Sleep(time.Until(end))
		checkWarning("expired at", end)
		configOfB.Store(lasting)
		checkWarning("", authority.Leaf.NotAfter)
	})
}
