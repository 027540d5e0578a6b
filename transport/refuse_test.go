package transport

import (
	"testing"

	"github.com/hashicorp/go-hclog"
)

// warningRecorder is a logger that records its warnings.
type warningRecorder struct {
	hclog.Logger
	messages chan string
}

func newWarningRecorder() warningRecorder {
	return warningRecorder{hclog.NewNullLogger(), make(chan string, 100)}
}

func (w warningRecorder) Warn(text string, _ ...any) { w.messages <- text }

func TestMux_WarnsOnceOfRefusedHandshakes(t *testing.T) {
	log := newWarningRecorder()
	m := listen(t, Config{Logger: log})
	checkRefused := func(h hello, want int) {
		t.Helper()
		c := connect(t, m)
		mustWrite(t, c, appendHello([]byte{raftMagic}, h))
		if refusal, reason := mustReadReply(t, c); refusal == accepted || len(log.messages) != want {
			t.Errorf("%v: got %q and %d warnings, want a refusal and %d", h, reason, len(log.messages), want)
		}
	}
	checkRefused(hello{"c1", "a", "b"}, 0)
	join(t, m, "b", nil)
	checkRefused(hello{"c1", "a", "former"}, 0)
	checkRefused(hello{"c2", "a", "b"}, 1)
	checkRefused(hello{"c2", "a", "b"}, 1)
}
