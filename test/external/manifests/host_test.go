package manifests

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/loader"
	compose "github.com/compose-spec/compose-go/v2/types"
	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
)

const containers = "../../../deploy/container"

func TestContainer_DockerfileIsOne(t *testing.T) {
	for _, dir := range []string{containers, "../../../examples/orders"} {
		b, err := os.ReadFile(filepath.Join(dir, "Dockerfile"))
		if err != nil {
			t.Fatal(err)
		}
		file, err := parser.Parse(bytes.NewReader(b))
		if err != nil {
			t.Fatal(err)
		}
		stages, _, err := instructions.Parse(file.AST, nil)
		if err != nil || len(stages) != 2 {
			t.Errorf("%s: got %d stages, error %v", dir, len(stages), err)
		}
	}
}

// Compose reads it as three nodes with one configuration and a disk each.
func TestContainer_Compose(t *testing.T) {
	path := filepath.Join(containers, "compose.yaml")
	project, err := loader.LoadWithContext(t.Context(), compose.ConfigDetails{
		WorkingDir: containers, ConfigFiles: []compose.ConfigFile{{Filename: path}},
	})
	if err != nil {
		t.Fatal(err)
	}
	disks := map[string]bool{}
	for _, s := range project.Services {
		disks[s.Volumes[0].Source] = true
		if cluster := s.Environment["RAFTLEASE_CLUSTER"]; cluster == nil || !strings.Contains(*cluster, s.Hostname+":7400") {
			t.Errorf("node %s is none of the cluster's founders", s.Name)
		}
	}
	if len(project.Services) != 3 || len(disks) != 3 {
		t.Errorf("got %d nodes with the disks %v", len(project.Services), disks)
	}
}

// systemd reads the unit without a complaint, and finds little that the node could do to its host.
func TestSystemd_Unit(t *testing.T) {
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		t.Skip("no systemd-analyze here")
	}
	b, err := os.ReadFile("../../../deploy/systemd/raftlease.service")
	if err != nil {
		t.Fatal(err)
	}
	unit := filepath.Join(t.TempDir(), "raftlease.service")
	b = bytes.ReplaceAll(b, []byte("/usr/local/bin/raftlease"), []byte("/bin/true")) // the program has to be there
	if err := os.WriteFile(unit, b, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"verify", unit}, {"security", "--offline=true", "--threshold=20", unit}} {
		out, err := exec.Command("systemd-analyze", args...).CombinedOutput()
		if err != nil || args[0] == "verify" && len(out) > 0 {
			t.Errorf("systemd-analyze %s: %v\n%s", args[0], err, out)
		}
	}
}
