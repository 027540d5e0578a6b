package manifests

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	rbac "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"
)

// apiTypes are the kinds that the manifests may use.
var apiTypes = map[string]func() any{
	"v1 Pod":                                   func() any { return &core.Pod{} },
	"v1 PersistentVolumeClaim":                 func() any { return &core.PersistentVolumeClaim{} },
	"v1 Service":                               func() any { return &core.Service{} },
	"v1 ServiceAccount":                        func() any { return &core.ServiceAccount{} },
	"rbac.authorization.k8s.io/v1 Role":        func() any { return &rbac.Role{} },
	"rbac.authorization.k8s.io/v1 RoleBinding": func() any { return &rbac.RoleBinding{} },
	"apps/v1 Deployment":                       func() any { return &apps.Deployment{} },
	"apps/v1 StatefulSet":                      func() any { return &apps.StatefulSet{} },
	"policy/v1 PodDisruptionBudget":            func() any { return &policy.PodDisruptionBudget{} },
}

// decodeStrictly decodes a document into the type that it names, and rejects unknown fields.
func decodeStrictly(document []byte) error {
	var named struct{ APIVersion, Kind string }
	if err := yaml.Unmarshal(document, &named); err != nil {
		return err
	}
	newObject := apiTypes[named.APIVersion+" "+named.Kind]
	if newObject == nil {
		return fmt.Errorf("%s %s is no kind that the test knows: add it to apiTypes", named.APIVersion, named.Kind)
	}
	return yaml.UnmarshalStrict(document, newObject())
}

func TestManifests_HaveNoUnknownFields(t *testing.T) {
	files, err := filepath.Glob("../../../deploy/kubernetes/*/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d manifests, error %v", len(files), err)
	}
	for _, file := range files {
		if filepath.Base(file) == "kustomization.yaml" {
			continue // not an API object; package kube and test/kubernetes read it
		}
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for i, document := range bytes.Split(b, []byte("\n---\n")) {
			if err := decodeStrictly(document); err != nil {
				t.Errorf("%s, document %d: %v", file, i+1, err)
			}
			misspelt := bytes.Replace(document, []byte("metadata:"), []byte("metaData_:"), 1)
			if decodeStrictly(misspelt) == nil {
				t.Errorf("%s, document %d: a misspelt field passes", file, i+1)
			}
		}
	}
}
