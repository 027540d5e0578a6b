package redact

import (
	"fmt"
	"testing"
)

// Each read of the jobs' status redacts one error for every crashed run, and Kubernetes sets seven variables for each service.
func TestCredentials_SearchesAnUnchangedEnvironmentOnce(t *testing.T) {
	environ := []string{"PGPASSWORD=Tr0ub4dor3x"}
	for i := range 1000 {
		environ = append(environ, fmt.Sprintf("SHARD_%d=host=db%d", i, i)) // the search of each one allocates
	}
	if n := testing.AllocsPerRun(3, func() { Credentials("connection refused", environ) }); n > 500 {
		t.Errorf("got %.0f allocations, want fewer than one for every second variable", n)
	}
}

func TestCredentials_NoticesAChangedEnvironment(t *testing.T) {
	environ := make([]string, 1)
	for _, password := range []string{"Tr0ub4dor3x", "C0rrectH0rse"} {
		environ[0] = "PGPASSWORD=" + password
		if got, want := Credentials("rejected "+password, environ), "rejected …"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
