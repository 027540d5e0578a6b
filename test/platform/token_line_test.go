package platform

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
)

// G2: a cluster saves a backup, restarts and grants, and is then lost. Its successor starts above all its tokens.
func TestRaise_SuccessorStartsAbove(t *testing.T) {
	fromTable := func(t *testing.T, p *platform) func(*pod) {
		return func(one *pod) { p.restore(one, tableBackup(t, 0)) }
	}
	type lost struct {
		backup []byte
		record cluster.Record
	}
	restore := func(p *platform, l lost) []func(*pod) {
		return []func(*pod){withClusterOfOne, func(one *pod) { p.restore(one, l.backup) }}
	}
	for name, c := range map[string]struct {
		start     func(*testing.T, *platform) *site
		age       time.Duration
		successor func(*platform, lost) []func(*pod)
	}{
		"default settings": {func(_ *testing.T, p *platform) *site { return newSite(p, "alone") }, 400 * oneDay, restore},
		"from a table":     {func(t *testing.T, p *platform) *site { return newSite(p, "alone", fromTable(t, p)) }, 400 * oneDay, restore},
		"FirstToken, and the manual's margin": {
			func(_ *testing.T, p *platform) *site { return newSite(p, "alone", withFirstToken(1<<45)) }, 30 * oneDay,
			func(p *platform, l lost) []func(*pod) {
				info, _ := raftlease.InspectSnapshot(bytes.NewReader(l.backup))
				return append(restore(p, l), withFirstToken(info.NextToken+1_000_000_000))
			},
		},
		"FirstToken, and the record is lost": {
			func(_ *testing.T, p *platform) *site {
				return newSite(p, "record", withFirstToken(1<<50-1_000_000_000))
			}, 30 * oneDay,
			func(p *platform, l lost) []func(*pod) {
				p.registry.SetRecord(cluster.Record{})
				return restore(p, l)[1:]
			},
		},
		"from a table, and the record is rolled back": {
			func(t *testing.T, p *platform) *site {
				s := &site{platform: p, all: []*pod{p.startPod(fromTable(t, p))}}
				s.grant()
				return s
			}, 60 * oneDay,
			func(p *platform, l lost) []func(*pod) {
				p.registry.SetRecord(l.record)
				return nil
			},
		},
		"replaced in 1970, and all disks and the record are lost": {
			func(_ *testing.T, p *platform) *site {
				old := newSite(p, "record")
				p.destroy(old.all...)
				s := &site{platform: p, all: []*pod{p.startPod(clockOff(-57 * 365 * oneDay))}}
				s.grant()
				clockOff(0)(s.all[0])
				return s
			}, time.Hour,
			func(p *platform, _ lost) []func(*pod) {
				p.registry.SetRecord(cluster.Record{})
				return nil
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p *platform) {
				s := c.start(t, p)
				time.Sleep(10 * time.Second)
				l := lost{p.backup(), p.registry.Record()}
				s.restart(c.age)
				time.Sleep(20 * time.Second)
				before := s.grants(10)
				p.destroy(s.all...)
				time.Sleep(10 * time.Minute)
				p.startPod(c.successor(p, l)...)
				if after := s.grant(); after <= before {
					t.Errorf("token %d after %d, which is %d lower", after, before, before-after)
				}
			})
		})
	}
}

// G2: a board without a battery starts with the time that its restored disk holds, and a virtual machine with that of its
// snapshot. Tokens rise within seconds once the clock is set.
func TestRaise_ClockComesFromTheCopy(t *testing.T) {
	for _, kind := range []string{"alone", "founders", "record"} {
		t.Run(kind, func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p *platform) {
				s := newSite(p, kind)
				putBack, copiedAt := s.copyDisks(), time.Now()
				s.restart(oneDay)
				before := s.grants(10)
				s.down()
				putBack()
				behind, setAt := time.Since(copiedAt), time.Now().Add(time.Minute)
				for _, one := range s.all {
					one.host.Date = func() time.Time {
						if time.Now().Before(setAt) {
							return time.Now().Add(-behind)
						}
						return time.Now()
					}
				}
				s.up(s.all...)
				time.Sleep(time.Until(setAt) + 11*time.Second)
				if after := s.grant(); after <= before {
					t.Errorf("token %d after %d", after, before)
				}
			})
		})
	}
}

// G2: a cluster from a table has tokens ahead of the table's clock. The manual's margin still puts its successor above it.
func TestRaise_StaysBehindTheClockOfATable(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		s := newSite(p, "alone", withFirstToken(1<<51), func(one *pod) { p.restore(one, tableBackup(t, 0)) })
		backup, saved := p.backup(), s.grant()
		s.restart(30 * oneDay)
		time.Sleep(20 * time.Second)
		before := s.grants(10)
		p.destroy(s.all...)
		p.startPod(withClusterOfOne, withFirstToken(saved+1_000_000_000), func(one *pod) { p.restore(one, backup) })
		if after := s.grant(); after <= before {
			t.Errorf("token %d after %d, which is %d lower", after, before, before-after)
		}
	})
}

// G2: one voter of three has a clock that is years ahead. It takes no token ahead of the true clock, so a successor
// still starts above the cluster.
func TestRaise_IgnoresOneWrongClock(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		s := newSite(p, "founders")
		for range 3 {
			for _, one := range s.all { // each machine in turn, so that the wrong one is likely to lead
				clockOff(9 * 365 * oneDay)(one)
				s.restart(time.Minute)
				s.grant()
				clockOff(0)(one)
			}
		}
		before := s.grant()
		s.down()
		time.Sleep(10 * time.Minute)
		if after := newSite(p, "alone").grant(); after <= before {
			t.Errorf("token %d after %d", after, before)
		}
	})
}

// G2: a cluster is replaced after a day, and its disk starts again a month later. It stays below its successor.
func TestRaise_ReplacedClusterStaysBelow(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		old := newSite(p, "alone")
		old.down()
		time.Sleep(oneDay)
		successor := newSite(p, "alone")
		current := successor.grant()
		successor.down()
		time.Sleep(30 * oneDay)
		old.up(old.all...)
		if stale := old.grant(); stale >= current {
			t.Errorf("the replaced cluster has token %d, and its successor %d", stale, current)
		}
	})
}

// With a record, a replaced cluster that cannot read it stays below its successor, however late it returns.
func TestRaise_NeedsTheRecord(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		old := newSite(p, "record")
		before := old.grant()
		old.down()
		time.Sleep(365 * oneDay)
		for _, one := range old.all {
			one.denyRegistry()
		}
		old.up(old.all...)
		if after := old.grant(); after != before+1 {
			t.Errorf("token %d after %d", after, before)
		}
	})
}

// Failovers and rolling restarts move no token.
func TestRaise_NotAfterRollingRestarts(t *testing.T) {
	for _, kind := range []string{"founders", "record"} {
		t.Run(kind, func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p *platform) {
				s := newSite(p, kind)
				last := s.grant()
				for _, one := range append(s.all, s.all...) {
					s.dropFromRunning(one)
					one.Close()
					s.up(one)
					p.await(one.Started)
					time.Sleep(6 * time.Second)
					if last++; s.grant() != last {
						t.Fatal("the counter has jumped")
					}
				}
			})
		})
	}
}

// A registry that hangs delays the first grant after a restart of all voters by about a second.
func TestRaise_RegistryHangs(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		s := newSite(p, "record")
		s.down()
		time.Sleep(time.Hour)
		for _, one := range s.all {
			one.cfg.Cluster = cluster.Recorded(hangingRegistry{podRegistry{one}})
		}
		began := time.Now()
		s.up(s.all...)
		if s.grant() == 0 || time.Since(began) > 5*time.Second {
			t.Errorf("no grant within %v", time.Since(began))
		}
	})
}

type hangingRegistry struct{ podRegistry }

func (hangingRegistry) Load(ctx context.Context) (cluster.Record, error) {
	<-ctx.Done()
	return cluster.Record{}, ctx.Err()
}
