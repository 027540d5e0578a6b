package manifests

import (
	"bytes"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// backupObjects are the documents of the manifest for nightly backups.
type backupObjects struct {
	client  apps.Deployment
	claim   core.PersistentVolumeClaim
	service core.Service
}

func readBackupObjects(t *testing.T) (o backupObjects) {
	t.Helper()
	file, err := os.ReadFile("../../../deploy/kubernetes/backup/backup.yaml")
	documents := bytes.Split(file, []byte("\n---\n"))
	if err != nil || len(documents) != 3 {
		t.Fatalf("got %d documents, error %v", len(documents), err)
	}
	for i, object := range []any{&o.client, &o.claim, &o.service} {
		if err := yaml.UnmarshalStrict(documents[i], object); err != nil {
			t.Fatal(err)
		}
	}
	return o
}

// The rehearsal of backup.md runs the unit's command, so the pod must have the same.
func TestBackup_PodRunsTheRecipeOfTheManual(t *testing.T) {
	page, err := os.ReadFile("../../../docs/operations/backup.md")
	printed := regexp.MustCompile(`ExecStart=/usr/local/bin/raftlease ((?:.*\\\n)*.*)`).FindStringSubmatch(string(page))
	if printed == nil {
		t.Fatalf("backup.md has no unit, error %v", err)
	}
	want := strings.Fields(strings.NewReplacer(`"`, "", `\`, "", "/usr/local/bin", "").Replace(printed[1]))
	args := readBackupObjects(t).client.Spec.Template.Spec.Containers[0].Args
	if got := strings.Fields(strings.Join(args, " ")); !slices.Equal(got, want) {
		t.Errorf("the pod runs %q, want %q", got, want)
	}
}

func TestBackup_PodSavesTheClusterToItsVolume(t *testing.T) {
	o := readBackupObjects(t)
	pod := o.client.Spec.Template.Spec
	container := pod.Containers[0]
	if !slices.Contains(container.Args, container.VolumeMounts[0].MountPath) || pod.Volumes[0].PersistentVolumeClaim.ClaimName != o.claim.Name {
		t.Error("the backups are not saved on the claim's volume")
	}
	address := core.EnvVar{Name: "RAFTLEASE_ADDR", Value: o.service.Name + ":7400"}
	if !slices.Contains(container.Env, address) || o.service.Spec.Selector["raftlease"] != "orders" || o.service.Spec.Ports[0].Port != 7400 {
		t.Error("the pod's address does not lead to the nodes")
	}
}

// A restore deletes the claims with the label app=orders, and waits until no pod has the label raftlease.
func TestBackup_OutlastsARestore(t *testing.T) {
	o := readBackupObjects(t)
	for _, labels := range []map[string]string{o.client.Spec.Template.Labels, o.claim.Labels} {
		if labels["app"] == "orders" || labels["raftlease"] != "" {
			t.Errorf("the labels %v belong to the service", labels)
		}
	}
}
