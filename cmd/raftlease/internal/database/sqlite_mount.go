package database

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// MountedAlone returns the SQLite file that a connection string names if that file is itself a mount point, and otherwise "".
// SQLite keeps recent commits and their locks in files beside it, which such a mount does not share. It detects this only on Linux.
func MountedAlone(text string) (path string) {
	_, driver, dsn, err := parseDatabase(text)
	if err != nil || driver != "sqlite" {
		return ""
	}
	path = sqliteFile(dsn)
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil || !isMountPoint(string(mounts), path) {
		return ""
	}
	return path
}

// MountWarning explains the danger of a file that MountedAlone has returned.
func MountWarning(path string) string {
	return fmt.Sprintf("%s is mounted without its directory, so a container with another mount of it has its own -wal and -shm files "+
		"and grants the same leases: mount the directory instead", path)
}

// mountPointEscaper escapes a path as the kernel does in mountinfo.
var mountPointEscaper = strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`)

// isMountPoint reports whether mountinfo, in the format of /proc/self/mountinfo, lists a mount at path. Like SQLite, it
// follows symbolic links.
func isMountPoint(mountinfo, path string) bool {
	if !filepath.IsAbs(path) {
		dir, err := os.Getwd()
		if err != nil {
			return false
		}
		path = dir + "/" + path // filepath.Join would resolve ".." before the links
	}
	path, err := filepath.EvalSymlinks(path)
	if info, statErr := os.Stat(path); err != nil || statErr != nil || info.IsDir() {
		return false
	}
	want := mountPointEscaper.Replace(path)
	for line := range strings.Lines(mountinfo) {
		if fields := strings.Split(line, " "); len(fields) > 4 && fields[4] == want {
			return true
		}
	}
	return false
}
