package process

import (
	"bufio"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/leases/history"
)

// PageEvent is an event in the history that a node's status page shows. At and Gap are in milliseconds.
type PageEvent struct {
	Kind    history.Kind
	ID      string
	At, Gap int64
}

// PageEvents returns the events in the first message of the status page at addr.
func PageEvents(t testing.TB, addr string) []PageEvent {
	t.Helper()
	response, err := (&http.Client{Timeout: time.Minute}).Get("http://" + addr + "/stream")
	must(t, err)
	defer response.Body.Close()
	for lines := bufio.NewReader(response.Body); ; {
		line, err := lines.ReadString('\n')
		must(t, err)
		if data, ok := strings.CutPrefix(line, "data: "); ok {
			var message struct{ Events []PageEvent }
			must(t, json.Unmarshal([]byte(data), &message))
			return message.Events
		}
	}
}
