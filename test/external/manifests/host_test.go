package manifests

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/loader"
	compose "github.com/compose-spec/compose-go/v2/types"
	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
)

const containerDir = "../../../deploy/container"

func TestContainer_DockerfilesParse(t *testing.T) {
	for _, dir := range []string{containerDir, "../../../examples/orders"} {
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

// If an image declares no stop signal, Docker takes every signal for a stop, and cancels the restart policy. A node that
// SIGHUP has ended would then stay down.
func TestContainer_DeclaresItsStopSignal(t *testing.T) {
	b, err := os.ReadFile(filepath.Join(containerDir, "Dockerfile"))
	if err != nil || !regexp.MustCompile(`(?m)^STOPSIGNAL SIGTERM$`).Match(b) {
		t.Errorf("the Dockerfile lacks STOPSIGNAL SIGTERM, error %v", err)
	}
}

// An image without a base has no time zone database.
func TestContainer_ExampleEmbedsTimeZones(t *testing.T) {
	b, err := os.ReadFile("../../../examples/orders/Dockerfile")
	if err != nil || !regexp.MustCompile(`(?m)^RUN .*go build .*-tags timetzdata `).Match(b) {
		t.Errorf("the Dockerfile does not build with the tag timetzdata, error %v", err)
	}
}

func loadCompose(t *testing.T, env compose.Mapping) (*compose.Project, error) {
	return loader.LoadWithContext(t.Context(), compose.ConfigDetails{
		WorkingDir: containerDir, ConfigFiles: []compose.ConfigFile{{Filename: filepath.Join(containerDir, "compose.yaml")}}, Environment: env,
	})
}

// Compose must fail if the secret is not set. Otherwise it would replace the running nodes with nodes that cannot
// start.
func TestContainer_ComposeRequiresTheSecret(t *testing.T) {
	for _, env := range []compose.Mapping{{}, {"RAFTLEASE_SECRET": ""}} {
		if _, err := loadCompose(t, env); err == nil || !strings.Contains(err.Error(), "RAFTLEASE_SECRET") {
			t.Errorf("with the environment %v: got %v, want an error that names the variable", env, err)
		}
	}
}

// The Compose file defines three nodes with the same configuration, each with its own volume.
func TestContainer_Compose(t *testing.T) {
	project, err := loadCompose(t, compose.Mapping{"RAFTLEASE_SECRET": "secret"})
	if err != nil {
		t.Fatal(err)
	}
	disks := map[string]bool{}
	for _, s := range project.Services {
		disks[s.Volumes[0].Source] = true
		if secret := s.Environment["RAFTLEASE_SECRET"]; secret == nil || *secret != "secret" {
			t.Errorf("node %s does not get the secret", s.Name)
		}
		if cluster := s.Environment["RAFTLEASE_CLUSTER"]; cluster == nil || !strings.Contains(*cluster, s.Hostname+":7400") {
			t.Errorf("node %s is none of the cluster's founders", s.Name)
		}
	}
	if len(project.Services) != 3 || len(disks) != 3 {
		t.Errorf("got %d nodes with the disks %v", len(project.Services), disks)
	}
}
