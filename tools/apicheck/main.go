// Command apicheck compares the exported Go API of the working tree with that of a release, using
// apidiff. It prints the incompatible changes, one per line and sorted.
//
//	apicheck RELEASE_DIR CURRENT_DIR
package main

import (
	"errors"
	"fmt"
	"go/types"
	"os"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

const module = "github.com/raftlease/raftlease"

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: apicheck RELEASE_DIR CURRENT_DIR")
		os.Exit(2)
	}
	released, err := load(os.Args[1])
	current, err2 := load(os.Args[2])
	if err := errors.Join(err, err2); err != nil {
		fmt.Fprintln(os.Stderr, "apicheck:", err)
		os.Exit(1)
	}
	for _, b := range findBreaks(released, current) {
		fmt.Println(b)
	}
}

// findBreaks returns the incompatible changes between two sets of packages, sorted.
func findBreaks(released, current []*types.Package) []string {
	breaks := findBreaksBehindAliases(released, current)
	for _, change := range apidiff.ModuleChanges(publicModule(released), publicModule(current)).Changes {
		if !change.Compatible && !isOnlyAMove(change.Message, released, current) {
			breaks = append(breaks, change.Message)
		}
	}
	for i, b := range breaks {
		breaks[i] = strings.ReplaceAll(b, module+"/", "")
	}
	slices.Sort(breaks)
	return slices.Compact(breaks)
}

// load type-checks the public packages of all modules in the workspace at dir, and the internal packages that they
// import.
func load(dir string) ([]*types.Package, error) {
	all, err := packages.Load(&packages.Config{Dir: dir, Mode: packages.NeedName | packages.NeedFiles | packages.NeedImports}, "work")
	if err != nil {
		return nil, fmt.Errorf("list the packages in %s: %w", dir, err)
	}
	roots := slices.DeleteFunc(all, func(p *packages.Package) bool { return p.Name == "main" || len(p.GoFiles) == 0 || !public(p.PkgPath) })
	if len(roots) == 0 {
		return nil, fmt.Errorf("no public packages in %s", dir)
	}
	var paths []string
	for p := range packages.Postorder(roots) {
		if public(p.PkgPath) || internal(p.PkgPath) {
			paths = append(paths, p.PkgPath)
		}
	}
	loaded, err := packages.Load(&packages.Config{Dir: dir, Mode: packages.NeedName | packages.NeedTypes}, paths...)
	if err != nil {
		return nil, fmt.Errorf("load the packages in %s: %w", dir, err)
	}
	var checked []*types.Package
	for _, p := range loaded {
		if len(p.Errors) > 0 {
			return nil, fmt.Errorf("load %s in %s: %w", p.PkgPath, dir, p.Errors[0])
		}
		checked = append(checked, p.Types)
	}
	return checked, nil
}

// publicModule treats the public packages as one module, so that a package may move to a nested module.
func publicModule(all []*types.Package) *apidiff.Module {
	return &apidiff.Module{Path: module, Packages: slices.DeleteFunc(slices.Clone(all), func(p *types.Package) bool { return !public(p.Path()) })}
}

// public reports whether the compatibility promise covers the package.
func public(path string) bool {
	rest, ok := strings.CutPrefix(path+"/", module+"/")
	return ok && !strings.HasPrefix(rest, "test/") && !strings.HasPrefix(rest, "tools/") && !internal(path)
}

// internal reports whether the package belongs to this project and other modules cannot import it.
func internal(path string) bool {
	return strings.HasPrefix(path, module+"/") && strings.Contains(path+"/", "/internal/")
}
