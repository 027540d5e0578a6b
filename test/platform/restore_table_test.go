package platform

import (
	"bytes"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/internal/node/backup"
)

// tableToken returns the token that a SQL table issues now, if its clock is this far ahead.
func tableToken(ahead time.Duration) uint64 { return uint64(time.Now().Add(ahead).UnixMicro()) }

// tableBackup returns the backup of a SQL table whose clock is this far ahead. Two of its grants have the same token.
func tableBackup(t *testing.T, ahead time.Duration) []byte {
	token := tableToken(ahead)
	var file bytes.Buffer
	err := backup.FromTable("a table", time.Now(), token+1, []state.Lease{
		{Name: "checkpoint", Owner: "a", Token: token, TTL: time.Second, Data: []byte("row 7"), DataToken: token},
		{Name: "job", Owner: "b", Token: token, TTL: time.Second},
	}).Write(&file)
	if err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// G2: a cluster that is restored from a table starts above the tokens that the table has issued since the backup. It
// stays behind the table's clock, so that the service can move back.
func TestTokens_AfterATable(t *testing.T) {
	for name, c := range map[string]struct {
		ahead   time.Duration
		cluster func(*pod)
	}{
		"with a record":                   {0, func(*pod) {}},
		"without a record":                {0, withClusterOfOne},
		"the database's clock was ahead":  {time.Hour, withClusterOfOne},
		"the database's clock was behind": {-time.Hour, func(*pod) {}},
	} {
		t.Run(name, func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p *platform) {
				file := tableBackup(t, c.ahead)
				time.Sleep(24 * time.Hour)
				last := tableToken(c.ahead)
				p.assertTokenRises(&last, c.cluster, func(one *pod) { p.restore(one, file) })
				if limit := tableToken(max(0, c.ahead)); last > limit {
					t.Errorf("token %d is ahead of the table's clock, %d", last, limit)
				}
				if r, err := p.pods[0].Get(t.Context(), "checkpoint"); err != nil || r.Held() || string(r.Data) != "row 7" {
					t.Errorf("restored %+v, error %v; want only the data", r, err)
				}
			})
		})
	}
}

// G2: a cluster that descends from a table can be restored from an old backup of its own, even if its record is lost.
// Its tokens still rise, and still stay behind the table's clock.
func TestTokens_AfterAClusterThatCameFromATable(t *testing.T) {
	for name, option := range map[string]func(*pod){"with a record": func(*pod) {}, "without a record": withClusterOfOne} {
		t.Run(name, func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p *platform) {
				file, last := tableBackup(t, 0), tableToken(0)
				for range 3 {
					p.assertTokenRises(&last, option, func(one *pod) { p.restore(one, file) })
					if limit := tableToken(0); last > limit {
						t.Errorf("token %d is ahead of the table's clock, %d", last, limit)
					}
					file = p.backup()
					last = p.acquire("after the backup", time.Second).Token
					p.destroy(p.pods...)
					p.registry.SetRecord(cluster.Record{})
				}
			})
		})
	}
}
