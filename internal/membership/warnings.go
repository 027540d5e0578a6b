package membership

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

const (
	// expiryNotice is how long before its expiry a certificate causes a warning, at most.
	expiryNotice = 14 * 24 * time.Hour
	// warningRetention is how long another member's warnings are reported after its last response.
	warningRetention = 3 * probeInterval
)

// Credentials is the state of a node's certificate and access rules.
type Credentials struct {
	NotBefore, NotAfter time.Time // zero without a certificate
	Rules               string    // fingerprint of the rules in force
	RulesInvalid        bool      // the file has changed, and cannot be loaded
}

// peerWarnings are the warnings in another member's response.
type peerWarnings struct {
	warnings []cluster.Warning
	at       time.Time
}

// checkExpiry returns an error if the certificate has expired at now, or is about to. A short-lived certificate causes
// no error before the last fifth of its life, because issuers renew earlier than that.
func checkExpiry(c Credentials, now time.Time) error {
	when := c.NotAfter.UTC().Format(time.RFC3339)
	switch left := c.NotAfter.Sub(now); {
	case c.NotAfter.IsZero() || left > min(expiryNotice, c.NotAfter.Sub(c.NotBefore)/5):
		return nil
	case left < 0:
		return errors.New("expired at " + when + ", so new connections fail")
	}
	return errors.New("expires at " + when)
}

// ownWarnings returns what this node finds wrong. Conditions that pass by themselves count only once
// they have lasted, as in the log.
func (m *Membership) ownWarnings() (all []cluster.Warning) {
	node, credentials := m.ids.identity().Node, m.cfg.Credentials()
	add := func(kind, format string, args ...any) {
		all = append(all, cluster.Warning{Kind: kind, Node: node, Text: fmt.Sprintf(format, args...)})
	}
	m.mu.Lock()
	unkept, unequal := m.recordWriteFailure, m.foundersMismatch
	m.mu.Unlock()
	if unkept.duration() >= silenceLimit {
		add(cluster.WarningRegistry, "%s cannot write the cluster record, so votes cannot move and replacing replicas is dangerous (%v)", node, unkept.err)
	}
	if unequal.duration() >= silenceLimit {
		add(cluster.WarningSettings, "%v: give all nodes the same setting", unequal.err)
	}
	if err := checkExpiry(credentials, time.Now()); err != nil {
		add(cluster.WarningCertificate, "the certificate of %s or of its CA %v: renew it", node, err)
	}
	if credentials.RulesInvalid { // the error names leases, which only operators may see
		add(cluster.WarningRules, "%s cannot load its access rules file and uses the previous rules: correct the file", node)
	}
	return all
}

// Warnings returns this node's warnings, followed by those of the members that it probes.
func (m *Membership) Warnings() []cluster.Warning {
	own := m.ownWarnings()
	var others []cluster.Warning
	m.mu.Lock()
	for _, heard := range m.warnings {
		if time.Since(heard.at) < warningRetention {
			others = append(others, heard.warnings...)
		}
	}
	m.mu.Unlock()
	slices.SortFunc(others, func(a, b cluster.Warning) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Kind, b.Kind))
	})
	isSettings := func(w cluster.Warning) bool { return w.Kind == cluster.WarningSettings }
	for _, w := range others {
		if !isSettings(w) || !slices.ContainsFunc(own, isSettings) {
			own = append(own, w)
		}
	}
	return own
}
