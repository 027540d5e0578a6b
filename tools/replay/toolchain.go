package main

import (
	"errors"
	"fmt"
	"go/version"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
)

// patchedToolchain is a release of Go that runtimePatches fit. So do the other releases of its minor version.
const patchedToolchain = "go1.27.5"

// selectToolchain makes later go commands use a toolchain that the patches fit, which go downloads if necessary. It
// returns the toolchain's GOROOT as a link in dir, because go refuses overlays for paths in the module cache.
func selectToolchain(dir string) (string, error) {
	cmd := exec.Command("go", "env", "GOROOT")
	cmd.Stderr = os.Stderr
	if version.Lang(runtime.Version()) != version.Lang(patchedToolchain) {
		cmd.Env = append(os.Environ(), "GOTOOLCHAIN="+patchedToolchain, "GOROOT=")
	}
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("find the toolchain %s: %w", patchedToolchain, err)
	}
	root := filepath.Join(dir, "go")
	return root, errors.Join(
		os.Symlink(strings.TrimSpace(string(out)), root),
		os.Setenv("GOROOT", root),
		os.Setenv("GOTOOLCHAIN", "local"),
		os.Setenv("PATH", filepath.Join(root, "bin")+string(os.PathListSeparator)+os.Getenv("PATH")),
	)
}
