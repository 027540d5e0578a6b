package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

func TestManifests_FitTheService(t *testing.T) {
	const afterJobs = 40 * time.Second // as docs/operations/kubernetes.md advises
	for _, kind := range []string{"deployment", "statefulset"} {
		manifest, err := os.ReadFile(fmt.Sprintf("../../deploy/kubernetes/%[1]s/%[1]s.yaml", kind))
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{
			fmt.Sprint("terminationGracePeriodSeconds: ", (shutdownTimeout + afterJobs).Seconds()),
			"readinessProbe: {httpGet: {path: /ready,",
		} {
			if !strings.Contains(string(manifest), want) {
				t.Errorf("the %s lacks %q", kind, want)
			}
		}
	}
}
