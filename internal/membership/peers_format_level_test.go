package membership

import (
	"context"
	"errors"
	"testing"

	"github.com/raftlease/raftlease/cluster"
)

func TestRequireFormatLevel(t *testing.T) {
	b := func(incarnation uint64, reads Level) Server {
		return Server{ID: "b1", Node: "b", Address: "b:7400", Incarnation: incarnation, MaxFormatLevel: reads}
	}
	for name, c := range map[string]struct {
		inUse   Level
		reports []Server
		want    bool
	}{
		"an unknown member does not count":                  {0, nil, true},
		"the later incarnation counts":                      {0, []Server{b(1, 1), b(2, 0), b(1, 1)}, false},
		"an older build relayed a report without the level": {0, []Server{b(1, 0), b(1, 1), b(1, 0)}, true},
		"a level in use stays":                              {1, []Server{b(1, 0)}, true},
	} {
		t.Run(name, func(t *testing.T) {
			m := newTestMembership(t, cluster.Founders("a:7400", "b:7400"), nil)
			m.cfg.MaxFormatLevel = 1
			m.ids.id = asFounder(m.ids.id, m.ServerID(), "b1")
			m.ids.id.FormatLevel = c.inUse
			for _, s := range c.reports {
				m.roster.learn(serverReport{Server: s})
			}
			if err := m.RequireFormatLevel(t.Context(), 1); (err == nil) != c.want {
				t.Errorf("got %v, want allowed: %t", err, c.want)
			}
		})
	}
}

func TestRequireFormatLevel_HonorsContextWhileDiskHangs(t *testing.T) {
	m := newTestMembership(t, cluster.Alone(), nil)
	m.ids.writeSemaphore <- struct{}{}
	defer func() { <-m.ids.writeSemaphore }()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := m.RequireFormatLevel(ctx, 1); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
