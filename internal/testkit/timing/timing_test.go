package timing

import (
	"testing"
	"time"
)

// recorder is a test that records how a message was reported.
type recorder struct {
	testing.TB
	failed, logged bool
}

func (r *recorder) Errorf(string, ...any) { r.failed = true }
func (r *recorder) Logf(string, ...any)   { r.logged = true }

func TestLimits_ApplyOnlyIfStrict(t *testing.T) {
	for setting, strict := range map[string]bool{"": false, "strict": true} {
		t.Setenv(variable, setting)
		r := recorder{TB: t}
		Errorf(&r, "late")
		if r.failed != strict || r.logged == strict {
			t.Errorf("%q: a missed limit fails: %t, is logged: %t", setting, r.failed, r.logged)
		}
		if limit := Limit(time.Second); (limit == time.Second) != strict {
			t.Errorf("%q: a limit of 1s becomes %v", setting, limit)
		}
	}
}

func TestStrict_RejectsAnUnknownSetting(t *testing.T) {
	t.Setenv(variable, "true")
	defer func() {
		if recover() == nil {
			t.Error("the setting was accepted")
		}
	}()
	Strict()
}
