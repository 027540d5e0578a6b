package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// Each change of a type behind an alias is reported, also if its package has moved, and other internal types are free to change.
func TestFindBreaks_FollowsAliases(t *testing.T) {
	const record = `package record
type Status struct { Name string; Counts map[string][]*Counts; Next *Status; private Private }
func (*Status) Describe() string { return "" }
type Counts struct { Failed int }
type Private struct { Unused int }
`
	write := func(path, record string) string {
		dir := filepath.Join(t.TempDir(), "module")
		err := os.CopyFS(dir, fstest.MapFS{
			"go.mod":            {Data: []byte("module " + module + "\ngo 1.27.0\n")},
			"jobs/jobs.go":      {Data: []byte("package jobs\nimport \"" + module + "/" + path + "\"\ntype Status = record.Status\nfunc Get() *Status { return nil }\n")},
			path + "/record.go": {Data: []byte(record)},
		})
		if err != nil {
			t.Fatal(err)
		}
		return dir
	}
	t.Setenv("GOWORK", "off")
	released, err := load(write("internal/record", record))
	if err != nil {
		t.Fatal(err)
	}
	changes := strings.NewReplacer("Name string", "Title string", "Describe", "String", "Failed int", "Failed uint; Added int", "Unused", "Renamed")
	want := []string{
		"./internal/record.(*Status).Describe: removed",
		"./internal/record.Counts.Failed: changed from int to uint",
		"./internal/record.Status.Name: removed",
	}
	for _, path := range []string{"internal/record", "internal/group/record"} {
		current, err := load(write(path, changes.Replace(record)))
		if err != nil {
			t.Fatal(err)
		}
		if got := findBreaks(released, current); !slices.Equal(got, want) {
			t.Errorf("in %s: got %q, want %q", path, got, want)
		}
	}
}
