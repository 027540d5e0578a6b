package architecture

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// Graph maps every package to the packages that it imports. Both are import
// paths.
type Graph map[string][]string

// Load returns the graph of the library, the command and their dependencies for the operating system goos.
// dir is the root of the repository.
func Load(dir, goos string) (Graph, error) {
	cmd := exec.Command("go", "list", "-deps", "-json=ImportPath,Imports", "./...", "./cmd/raftlease/...")
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOOS="+goos, "CGO_ENABLED=0")
	var out, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &stderr
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("go list for %s: %w\n%s", goos, err, stderr.Bytes())
	}
	g := Graph{}
	for d := json.NewDecoder(&out); ; {
		var p struct {
			ImportPath string
			Imports    []string
		}
		switch err := d.Decode(&p); {
		case errors.Is(err, io.EOF):
			return g, nil
		case err != nil:
			return nil, fmt.Errorf("output of go list for %s: %w", goos, err)
		}
		g[p.ImportPath] = p.Imports
	}
}

// importChain returns the shortest chain of imports from a package to one that matches, or nil.
// It does not follow ignoredImports.
func (g Graph) importChain(from string, matches func(string) bool) []string {
	importer := map[string]string{from: ""}
	for queue := []string{from}; len(queue) > 0; queue = queue[1:] {
		pkg := queue[0]
		if pkg != from && matches(pkg) {
			var path []string
			for ; pkg != ""; pkg = importer[pkg] {
				path = append(path, pkg)
			}
			slices.Reverse(path)
			return path
		}
		for _, next := range g[pkg] {
			if _, seen := importer[next]; seen || ignoredImports[[2]string{pkg, next}] != "" {
				continue
			}
			importer[next] = pkg
			queue = append(queue, next)
		}
	}
	return nil
}

// isWithin reports whether path is the package root or one below it.
func isWithin(path, root string) bool { return path == root || strings.HasPrefix(path, root+"/") }

// isStandard reports whether path is in the standard library.
func isStandard(path string) bool {
	first, _, _ := strings.Cut(path, "/")
	return !strings.Contains(first, ".")
}
