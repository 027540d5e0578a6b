package standby

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

func TestConfig_ValidateReportsEveryProblem(t *testing.T) {
	err := Config{
		Runner:  jobs.Config{MaxRuns: -1},
		Server:  &http.Server{Handler: http.NotFoundHandler()},
		MaxWait: -1, MaxWaiting: -1, MaxBody: -1, Grace: 8 * time.Second, Drain: -1,
	}.Validate()
	for _, field := range []string{"name is", "Runner.URL", "MaxRuns", "Server.Handler", "MaxWait ", "MaxWaiting", "MaxBody", "Grace", "Drain"} {
		if !errors.Is(err, lease.ErrInvalid) || !strings.Contains(err.Error(), field) {
			t.Errorf("the error lacks %s: %v", field, err)
		}
	}
}

func TestConfig_URLNamesOneReplica(t *testing.T) {
	for address, wantAddr := range map[string]string{ // no address if the URL is invalid
		"http://10.0.0.7:8080": "10.0.0.7:8080",
		"http://[::1]:8080/":   "[::1]:8080",
		"https://a":            "a:https",
		"10.0.0.7:8080":        "",
		"grpc://a:1":           "",
		"http://:8080":         "",
		"http://0.0.0.0:8080":  "",
		"http://[::]:8080":     "",
		"http://a/app":         "",
		"http://a?x=1":         "",
		"http://user@a":        "",
	} {
		config := Config{Name: jobName, Runner: jobs.Config{URL: address}}
		if err := config.Validate(); (err == nil) != (wantAddr != "") {
			t.Errorf("%s: got the error %v", address, err)
		} else if err == nil && config.withDefaults().listenAddr() != wantAddr {
			t.Errorf("%s: the replica listens on %s, want %s", address, config.withDefaults().listenAddr(), wantAddr)
		}
	}
}

func TestConfig_DefaultsFollowTheTTL(t *testing.T) {
	for ttl, want := range map[time.Duration]struct{ maxWait, grace time.Duration }{
		0:           {20 * time.Second, 2 * time.Second},
		time.Second: {6 * time.Second, time.Second / 2},
		time.Minute: {65 * time.Second, 2 * time.Second},
	} {
		if c := (Config{Runner: jobs.Config{TTL: ttl}}).withDefaults(); c.MaxWait != want.maxWait || c.Grace != want.grace {
			t.Errorf("with a TTL of %v, MaxWait is %v and Grace is %v, want %v", ttl, c.MaxWait, c.Grace, want)
		}
	}
}
