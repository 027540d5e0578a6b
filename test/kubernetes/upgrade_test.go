//go:build linux

package kubernetes

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// buildRelease checks out the latest release in dir, and builds its examples/orders as the program of releasedImage.
func buildRelease(dir, programs string) error {
	releases, err := os.ReadFile("../compat/releases.txt")
	if err != nil {
		return err
	}
	commits := strings.Fields(string(releases))
	const script = `git -C ../.. archive --prefix=release/ "$1" | tar -xC "$2" && go -C "$2/release" build -o "$3/released" ./examples/orders`
	return runProgram("", "sh", "-c", script, "sh", commits[len(commits)-1], dir, programs)
}

// An operator runs the Deployment of the latest release, and applies this release's default manifests. The new pods must
// join the running cluster, and keep its data when the Deployment is deleted.
func TestUpgrade_StatefulSetTakesOverFromTheDeployment(t *testing.T) {
	t.Parallel()
	s := newSite(t, deployment, 3)
	released := filepath.Join(t.TempDir(), "released.yaml")
	s.kubectl("kustomize", filepath.Join(lab.programDir, "../release/deploy/kubernetes/deployment"), "--output", released)
	s.kubectl("apply", "-k", filepath.Join(lab.programDir, "../release/deploy/kubernetes/base"))
	s.applyEdited(released, "example.com/orders:1", releasedImage)
	s.replicas = 3
	before, checkPauseKept := s.settle(), s.markPause() // the release may lack this version's start-up task

	s.createVolumes(3)
	s.kubectl("apply", "-k", "../../deploy/kubernetes")
	s.kubectl("rollout", "status", "statefulset/orders")
	checkPauseKept()
	checkStateKept := s.markState()

	s.kubectl("delete", "-k", s.manifestDir())
	s.kind = statefulSet
	after := s.settle()
	s.assertSameCluster(before, after)
	checkStateKept()
	if slices.ContainsFunc(after.voters, func(p *pod) bool { return p.Spec.Containers[0].Image == releasedImage }) {
		t.Errorf("a pod of the Deployment still votes\n%s", s.describe())
	}
}
