package access

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/raftlease/raftlease/internal/granter"
)

// Who may read little makes no node read all leases for that.
func TestGuard_ListAsksForWhatMayBeRead(t *testing.T) {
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
		var asked []string
		_, err = guard.Page(t.Context(), granter.Request{Verb: granter.List}, func(r granter.Request) (granter.Answer, error) {
			asked = r.Names
			return granter.Answer{}, nil
		})
		if err != nil || !slices.Equal(asked, want) {
			t.Errorf("asks for %q, %v, want %q", asked, err, want)
		}
	}
}
