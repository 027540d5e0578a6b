package access

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/raftlease/raftlease/internal/leases/granter"
)

// A client that may read few leases must not make the node read all of them.
func TestGuard_ListRequestsOnlyReadablePrefixes(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "rules")
	for text, want := range map[string][]string{"billing hold billing\n* read public": {"public"}, "billing hold billing": {"\x00"}} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		guard, err := NewGuard(path, nil)
		if err != nil {
			t.Fatal(err)
		}
		var requested []string
		_, err = guard.ReadablePage(t.Context(), granter.Request{Verb: granter.List}, func(r granter.Request) (granter.Response, error) {
			requested = r.Names
			return granter.Response{}, nil
		})
		if err != nil || !slices.Equal(requested, want) {
			t.Errorf("requested the prefixes %q, %v, want %q", requested, err, want)
		}
	}
}
