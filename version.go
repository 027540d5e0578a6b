package raftlease

import (
	"runtime/debug"
	"strings"
	"sync"
)

const modulePath = "github.com/raftlease/raftlease"

// BuildVersion returns the raftlease version in this program's build information, without the leading "v": a release
// such as "0.2.0", or the pseudo-version of an untagged commit. It returns [Version] if the build information has none,
// as in a service that takes the library from a workspace, or from a directory that a replace directive names.
func BuildVersion() string { return buildVersion() }

var buildVersion = sync.OnceValue(func() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return Version
	}
	return versionFromBuildInfo(info)
})

func versionFromBuildInfo(info *debug.BuildInfo) string {
	for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if m.Path != modulePath && m.Path != modulePath+"/cmd/raftlease" {
			continue
		}
		if m.Replace != nil {
			m = m.Replace
		}
		if version, ok := strings.CutPrefix(m.Version, "v"); ok {
			return version
		}
	}
	return Version
}
