package leasetest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/raftlease/raftlease/lease"
)

const vectorsFile = "../../clients/vectors.json"

var update = flag.Bool("vectors.update", false, "write "+vectorsFile)

// runPrefixPattern matches the random prefix of a case's lease names. The vectors have # characters in its place, which
// each client replaces with its own prefix.
var runPrefixPattern = regexp.MustCompile("^[0-9a-f]{8}/00/")

// testVector is a case in a form that clients in other languages can replay: the calls, and the responses of a correct
// store.
type testVector struct {
	Case  string       `json:"case"`
	Steps []vectorStep `json:"steps"`
}

// vectorStep is one call of a testVector. Its tokens come from the store on which the case was recorded. A replaying
// client receives different tokens, which increase in the same order. The client sends a token unchanged if no earlier
// step returned it.
type vectorStep struct {
	Call  string `json:"call"` // acquire, renew, release
	Name  string `json:"name"`
	Owner string `json:"owner"`
	Token uint64 `json:"token,omitempty"` // set for renew and release
	TTL   int64  `json:"ttl,omitempty"`   // in milliseconds; set for acquire and renew

	// Want is the expected result: the token for a granted acquire, true for another successful call, false for a
	// refusal, or the list of invalid fields.
	Want any `json:"want"`
	// After is a pause before the call, in milliseconds, that lets a lease expire. If the result still differs from
	// Want, the client pauses and calls again until it matches.
	After int64 `json:"after,omitempty"`
}

// sameCall reports whether s and t are the same call with the same arguments.
func (s vectorStep) sameCall(t vectorStep) bool {
	return s.Call == t.Call && s.Name == t.Name && s.Owner == t.Owner && s.Token == t.Token && s.TTL == t.TTL
}

// recordingStore is a plain lease.Store that records its calls, which must be sequential.
type recordingStore struct {
	lease.Store
	lastCallAt time.Time
	steps      []vectorStep
}

// add records a call as a step. It omits calls that were canceled or whose arguments JSON cannot represent.
func (r *recordingStore) add(s vectorStep, ttl time.Duration, done any, err error) {
	var bad *lease.InvalidError
	s.TTL = ttl.Milliseconds()
	switch {
	case errors.As(err, &bad):
		var fields []string
		for _, f := range bad.Faults {
			fields = append(fields, f.Field)
		}
		s.Want = fields
	case errors.Is(err, lease.ErrHeld), errors.Is(err, lease.ErrLost):
		s.Want = false
	case err != nil:
		return
	default:
		s.Want = done
	}
	if !utf8.ValidString(s.Name+s.Owner) || len(s.Name+s.Owner) > 1000 || s.Token > 1<<53 || ttl < 0 || ttl > time.Hour || ttl%time.Millisecond != 0 {
		return
	}
	now := time.Now()
	if !r.lastCallAt.IsZero() {
		s.After = now.Sub(r.lastCallAt).Milliseconds()
	}
	r.lastCallAt = now
	// If an acquire was repeated until it was granted, keep only the last attempt.
	if n := len(r.steps); s.After > 0 && n > 0 && r.steps[n-1].sameCall(s) && r.steps[n-1].Want == false {
		s.After += r.steps[n-1].After
		r.steps = r.steps[:n-1]
	}
	r.steps = append(r.steps, s)
}

func (r *recordingStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	g, err := r.Store.Acquire(ctx, name, owner, ttl)
	r.add(vectorStep{Call: "acquire", Name: name, Owner: owner}, ttl, g.Token, err)
	return g, err
}

func (r *recordingStore) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	next, err := r.Store.Renew(ctx, g, ttl)
	r.add(vectorStep{Call: "renew", Name: g.Name, Owner: g.Owner, Token: g.Token}, ttl, true, err)
	return next, err
}

func (r *recordingStore) Release(ctx context.Context, g lease.Grant) error {
	err := r.Store.Release(ctx, g)
	r.add(vectorStep{Call: "release", Name: g.Name, Owner: g.Owner, Token: g.Token}, 0, true, err)
	return err
}

// acquireConfusablesInTurn is a sequential version of nameCases, for the vectors.
func acquireConfusablesInTurn(e *env) {
	for _, s := range confusableStrings() {
		e.acquire(e.store(0), e.leaseName(s), s, e.longTTL)
	}
}

// defaultVectors holds the defaults that all interfaces share, in milliseconds. TestDefaults in test/external/clients
// checks each interface against them.
type defaultVectors struct {
	Holders []holderVector `json:"holders"`
	MinTTL  int64          `json:"minTTL"`
	MaxTTL  int64          `json:"maxTTL"`
	Renewal renewalVector  `json:"renewal"`
}

// holderVector is what a job gets that sets no option but its TTL. A TTL of 0 is not set either.
type holderVector struct {
	TTL        int64 `json:"ttl"`
	WantTTL    int64 `json:"wantTTL"`
	WantMargin int64 `json:"wantMargin"`
}

// renewalVector is a renewal by hand that starts After the grant, and gets no response. It must give up before the grant
// ends, which is WantWithin later.
type renewalVector struct {
	TTL        int64 `json:"ttl"`
	After      int64 `json:"after"`
	WantWithin int64 `json:"wantWithin"`
}

// recordDefaults returns the defaults of package lease.
func recordDefaults(t *testing.T) defaultVectors {
	limits := lease.Limits{}.WithDefaults()
	defaults := defaultVectors{
		MinTTL:  limits.MinTTL.Milliseconds(),
		MaxTTL:  limits.MaxTTL.Milliseconds(),
		Renewal: renewalVector{TTL: 3000, After: 1000, WantWithin: 2000},
	}
	synctest.Test(t, func(t *testing.T) {
		store := newMemoryStore(t)
		for _, ttl := range []time.Duration{0, 6 * time.Second, limits.MaxTTL} {
			err := lease.Run(t.Context(), store, lease.Job{Name: "job", TTL: ttl}, func(_ context.Context, g lease.Grant) error {
				margin := lease.Shorter(g.TTL) - g.Remaining()
				defaults.Holders = append(defaults.Holders, holderVector{ttl.Milliseconds(), g.TTL.Milliseconds(), margin.Milliseconds()})
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	})
	return defaults
}

// The test vectors for clients in other languages must be up to date. They are recorded from the cases that make no
// concurrent calls, and test/external/clients replays them.
func TestVectors(t *testing.T) {
	var all []testVector
	names := []testCase{{"G8 names and owners are compared byte by byte", 0, acquireConfusablesInTurn}}
	for _, c := range slices.Concat(acquireCases, renewCases, releaseCases, retryCases, invalidCases, names) {
		if c.needs != 0 {
			continue
		}
		var r *recordingStore
		suite := Suite{
			Open: func(t testing.TB) lease.Store {
				r = &recordingStore{Store: newMemoryStore(t)}
				return r
			},
			MinTTL: 3 * time.Second, // long enough for a leader change in a real cluster
		}
		if j := runCase(t, suite, c); j.failed {
			t.Errorf("%s: %s", c.name, j.summary())
		}
		for i, s := range r.steps {
			r.steps[i].Name = runPrefixPattern.ReplaceAllString(s.Name, fmt.Sprintf("########/%02d/", len(all)))
		}
		if len(r.steps) > 0 {
			all = append(all, testVector{c.name, r.steps})
		}
	}
	var text bytes.Buffer
	defaults, err := json.Marshal(recordDefaults(t))
	if err != nil {
		t.Fatal(err)
	}
	text.WriteString(`{"defaults": ` + string(defaults) + ",\n" + `"cases": [` + "\n")
	for i, v := range all {
		name, _ := json.Marshal(v.Case)
		text.WriteString(`{"case": ` + string(name) + `, "steps": [` + "\n")
		for j, s := range v.Steps {
			line, err := json.Marshal(s)
			if err != nil {
				t.Fatal(err)
			}
			text.WriteString("  " + string(line) + map[bool]string{true: ",\n", false: "\n"}[j < len(v.Steps)-1])
		}
		text.WriteString("]}" + map[bool]string{true: ",\n", false: "\n"}[i < len(all)-1])
	}
	text.WriteString("]}\n")
	if *update {
		if err := os.WriteFile(vectorsFile, text.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if old, err := os.ReadFile(vectorsFile); err != nil || !bytes.Equal(old, text.Bytes()) {
		t.Errorf("%s does not match the cases (%v): run go test ./lease/leasetest -run TestVectors -vectors.update", vectorsFile, err)
	}
}
