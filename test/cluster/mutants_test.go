//go:build unix

package cluster

import (
	"os/exec"
	"testing"
)

// Each patch of tools/mutants removes one rule of docs/design/overview.md, section 8. This test checks that the patches still
// apply to the source. `make mutants` then checks that some test detects each removal.
func TestMutants_Match(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	cmd := exec.Command("go", "test", "./...")
	cmd.Dir = "../../tools"
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("go -C tools test ./...: %v\n%s", err, out)
	}
}
