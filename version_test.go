package raftlease

import (
	"runtime/debug"
	"testing"
)

func TestBuildVersion_ComesFromTheBuildInformation(t *testing.T) {
	const pseudo = "0.0.0-20260101000000-0123456789ab"
	library := []*debug.Module{{Path: "example.com/other", Version: "v9.0.0"}, {Path: modulePath, Version: "v" + pseudo}}
	replaced := []*debug.Module{{Path: modulePath, Version: "v0.3.0", Replace: &debug.Module{Path: "../raftlease", Version: "(devel)"}}}
	for want, info := range map[string]debug.BuildInfo{
		"0.2.0": {Main: debug.Module{Path: modulePath + "/cmd/raftlease", Version: "v0.2.0"}, Deps: library},
		pseudo:  {Main: debug.Module{Path: "example.com/service", Version: "v1.0.0"}, Deps: library},
		Version: {Main: debug.Module{Path: modulePath + "/cmd/raftlease", Version: "(devel)"}, Deps: replaced},
	} {
		if got := versionFromBuildInfo(&info); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
