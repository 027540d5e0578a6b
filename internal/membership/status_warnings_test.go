package membership

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

func TestCheckExpiry(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		life, left time.Duration
		want       string
	}{
		{365 * day, 15 * day, ""},
		{365 * day, 13 * day, "expires at 2030-01-14T00:00:00Z"},
		{day, 7 * time.Hour, ""},
		{day, 4 * time.Hour, "expires at"},
		{day, -time.Second, "expired at 2029-12-31T23:59:59Z"},
	} {
		err := checkExpiry(Credentials{NotBefore: now.Add(c.left - c.life), NotAfter: now.Add(c.left)}, now)
		if (err == nil) != (c.want == "") || (err != nil && !strings.HasPrefix(err.Error(), c.want)) {
			t.Errorf("%v of %v left: got %v, want %q", c.left, c.life, err, c.want)
		}
	}
	if err := checkExpiry(Credentials{}, now); err != nil {
		t.Errorf("without a certificate: %v", err)
	}
}

func TestMergeWarnings_ReportsSettingsOnce(t *testing.T) {
	settings := func(node string) cluster.Warning { return cluster.Warning{Kind: cluster.WarningSettings, Node: node} }
	rules := func(node string) cluster.Warning { return cluster.Warning{Kind: cluster.WarningRules, Node: node} }
	got := mergeWarnings([]cluster.Warning{rules("z")}, []cluster.Warning{settings("c"), rules("c"), settings("b")})
	if want := []cluster.Warning{rules("z"), settings("b"), rules("c")}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestWarnings_MismatchCountsOnlyIfItLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestMembership(t, threeFounders, nil)
		m.warnings.observe(m.local.describe(), fakePeers{"b:7400": {FounderAddresses: []string{"b:7400"}}})
		if got := m.Warnings(); len(got) != 0 {
			t.Errorf("at once: got %v, want no warning", got)
		}
		time.Sleep(silenceLimit)
		if got := m.Warnings(); len(got) != 1 || got[0].Kind != cluster.WarningSettings {
			t.Errorf("after %v: got %v, want a warning about the settings", silenceLimit, got)
		}
		m.warnings.observe(m.local.describe(), nil)
		if got := m.Warnings(); len(got) != 0 {
			t.Errorf("after the correction: got %v, want no warning", got)
		}
	})
}
