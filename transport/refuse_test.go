package transport

import (
	"testing"

	"github.com/hashicorp/go-hclog"
)

// warnings is a logger that keeps its warnings.
type warnings struct {
	hclog.Logger
	said chan string
}

func newWarnings() warnings { return warnings{hclog.NewNullLogger(), make(chan string, 100)} }

func (w warnings) Warn(text string, _ ...any) { w.said <- text }

func TestMux_WarnsOnceOfRefusedHandshakes(t *testing.T) {
	log := newWarnings()
	m := listen(t, Config{Logger: log})
	greet := func(h hello, want int) {
		t.Helper()
		c := connect(t, m)
		say(t, c, appendHello([]byte{raftMagic}, h))
		if why, reason := reply(t, c); why == accepted || len(log.said) != want {
			t.Errorf("%v: got %q and %d warnings, want a refusal and %d", h, reason, len(log.said), want)
		}
	}
	greet(hello{"c1", "a", "b"}, 0)
	join(t, m, "b", nil)
	greet(hello{"c1", "a", "former"}, 0)
	greet(hello{"c2", "a", "b"}, 1)
	greet(hello{"c2", "a", "b"}, 1)
}
