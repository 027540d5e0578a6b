package architecture

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// fakeGo stands in for the go command. FAULT names what goes wrong.
const fakeGo = `#!/bin/sh
case "$FAULT $*" in
"list "*"list "*) exit 1 ;;
"pattern "*" -run "*) echo "ok  example.com/a 0.1s [no tests to run]" ;;
*"list "*) printf '%s\n' example.com/raftlease/jobs example.com/raftlease/spec ;;
esac
`

// A stage must not pass because it has run fewer tests than it names.
func TestStages_FailWithoutTheirTests(t *testing.T) {
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "go"), []byte(fakeGo), 0o700); err != nil {
		t.Fatal(err)
	}
	for fault, stages := range map[string]string{
		"none":    "race race-all systems tests fips sim",
		"list":    "race race-all systems",
		"pattern": "race race-all tests fips sim",
	} {
		for stage := range strings.FieldsSeq(stages) {
			cmd := exec.Command("bash", filepath.Join(repoRoot, ".ci/run"), stage)
			cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "FAULT="+fault)
			if out, err := cmd.CombinedOutput(); (err == nil) != (fault == "none") {
				t.Errorf("stage %s with the fault %q: %v\n%s", stage, fault, err, out)
			}
		}
	}
}
