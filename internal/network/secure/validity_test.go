package secure

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"testing/synctest"
	"time"
)

func TestValidity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, now := newAuthority(t), time.Now()
		valid := func(d time.Duration) *tls.Config {
			cfg := ca.config()
			cfg.Certificates[0] = ca.issue(&x509.Certificate{DNSNames: []string{serverName}, NotBefore: now, NotAfter: now.Add(d)})
			return cfg
		}
		cfg := valid(time.Minute)
		c, err := NewCertificates(func() (*tls.Config, error) { return cfg, nil }, nil)
		if err != nil {
			t.Fatal(err)
		}
		check := func(what string, want *x509.Certificate) {
			t.Helper()
			from, to := Validity(c)
			if !from.Equal(want.NotBefore) || !to.Equal(want.NotAfter) {
				t.Errorf("%s: got %v to %v, want %v to %v", what, from, to, want.NotBefore, want.NotAfter)
			}
		}
		check("a valid certificate", cfg.Certificates[0].Leaf)
		time.Sleep(2 * time.Minute)
		check("an expired certificate", cfg.Certificates[0].Leaf)
		cfg = valid(10 * time.Minute)
		check("a renewed certificate", cfg.Certificates[0].Leaf)
		cfg = valid(24 * time.Hour)
		check("a CA that expires first", ca.cert)
		time.Sleep(2 * time.Hour)
		cfg = valid(48 * time.Hour)
		check("an expired CA", ca.cert)
	})
}

func TestValidity_WithoutCertificates(t *testing.T) {
	for _, c := range []Credentials{nil, nodeCredentials(t, fixedSecret(1))} {
		if from, to := Validity(c); !from.IsZero() || !to.IsZero() {
			t.Errorf("%T: got %v to %v", c, from, to)
		}
	}
}
