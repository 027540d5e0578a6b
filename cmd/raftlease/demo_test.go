package main

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
)

// The demo, started as a newcomer would start it, runs every scenario, passes every check and leaves no files.
func TestCommand_Demo(t *testing.T) {
	t.Parallel()
	cmd := newProcess(t, "demo", "--once", "--json")
	dir := t.TempDir()
	cmd.Env = append(cmd.Env, "TMPDIR="+dir)
	var out, errs strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		t.Fatalf("demo: %v\n%s\n%s", err, errs.String(), out.String())
	}
	var verdict struct {
		Checks []struct {
			Promise string
			Held    bool
		}
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &verdict); err != nil {
		t.Fatal(err)
	}
	var held []string
	for _, c := range verdict.Checks {
		if c.Held {
			held = append(held, c.Promise)
		}
	}
	if got, want := strings.Join(held, " "), "G1 G2 G3 G4 G5 G7 SQL"; got != want {
		t.Errorf("passed checks: %s, want %s\n%s", got, want, out.String())
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
