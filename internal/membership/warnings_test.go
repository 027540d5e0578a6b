package membership

import (
	"strings"
	"testing"
	"time"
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
		if (err == nil) != (c.want == "") || err != nil && !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%v of %v left: got %v, want %q", c.left, c.life, err, c.want)
		}
	}
	if err := checkExpiry(Credentials{}, now); err != nil {
		t.Errorf("without a certificate: %v", err)
	}
}
