package raftshim

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestTestedVersion_IsThatOfTheModule(t *testing.T) {
	module, err := os.ReadFile("../../../go.mod")
	if want := raftModule + " " + testedVersion + "\n"; !strings.Contains(string(module), want) {
		t.Errorf("go.mod does not require %q (%v): check the workarounds, and update testedVersion", want, err)
	}
}

func TestVersionAdvice(t *testing.T) {
	const later = "v1.99.0"
	for name, c := range map[string]struct {
		module   debug.Module
		untested bool
	}{
		"tested":           {debug.Module{Path: raftModule, Version: testedVersion}, false},
		"another module":   {debug.Module{Path: raftModule + "-boltdb", Version: later}, false},
		"later":            {debug.Module{Path: raftModule, Version: later}, true},
		"later, on disk":   {debug.Module{Path: raftModule, Version: later, Replace: &debug.Module{Version: "(devel)"}}, true},
		"pinned to tested": {debug.Module{Path: raftModule, Version: later, Replace: &debug.Module{Version: testedVersion}}, false},
		"pinned to later":  {debug.Module{Path: raftModule, Version: testedVersion, Replace: &debug.Module{Version: later}}, true},
	} {
		got := versionAdvice([]*debug.Module{&c.module})
		if namesBoth := strings.Contains(got, later) && strings.Contains(got, testedVersion); namesBoth != c.untested || (!c.untested && got != "") {
			t.Errorf("%s: the advice is %q", name, got)
		}
	}
}
