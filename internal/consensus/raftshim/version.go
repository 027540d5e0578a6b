package raftshim

import "runtime/debug"

// The workarounds depend on undocumented behavior of this version. A service's build can select a later one, with which
// they may stop all elections.
const (
	raftModule    = "github.com/hashicorp/raft"
	testedVersion = "v1.8.0"
)

// VersionAdvice returns advice for a node without a leader if this program has an untested hashicorp/raft, and
// otherwise "".
func VersionAdvice() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	return versionAdvice(info.Deps)
}

func versionAdvice(deps []*debug.Module) string {
	for _, m := range deps {
		version := m.Version
		if m.Replace != nil && m.Replace.Version != "" && m.Replace.Version != "(devel)" { // a directory has no version
			version = m.Replace.Version
		}
		if m.Path == raftModule && version != testedVersion {
			return "this program was built with hashicorp/raft " + version + ", but raftlease is tested with " + testedVersion +
				": if a majority is running and connected, build it with that version"
		}
	}
	return ""
}
