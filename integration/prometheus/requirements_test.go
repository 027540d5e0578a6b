package prometheus_test

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// The library already selects versions of the Prometheus modules, through hashicorp/go-metrics. A higher requirement
// here would upgrade the metrics of every service that adds this module.
func TestModule_RaisesNoVersionOfPrometheus(t *testing.T) {
	list := exec.Command("go", "-C", "../..", "list", "-m", "github.com/prometheus/...")
	list.Env = append(os.Environ(), "GOWORK=off")
	selected, err := list.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, selected)
	}
	file, err := os.ReadFile("go.mod")
	if err != nil {
		t.Fatal(err)
	}
	required := regexp.MustCompile(`github\.com/prometheus/\S+ v\S+`).FindAllString(string(file), -1)
	if len(required) == 0 {
		t.Fatal("go.mod requires no Prometheus module")
	}
	for _, module := range required {
		if !strings.Contains(string(selected), module+"\n") {
			t.Errorf("go.mod requires %s, and the library selects:\n%s", module, selected)
		}
	}
}
