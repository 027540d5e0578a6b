package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
)

const (
	repository      = ".." // the working directory is tools/
	scenarioPackage = "test/cluster/scenario"
)

// sharedPackages are copied from the working tree into each release, so that all builds run on the same network.
var sharedPackages = []string{scenarioPackage, "transport/memnet"}

// build is the test binary of the scenarios for one version of the library. It is safe for concurrent use.
type build struct {
	name, binary string
	resultDir    string // holds one file for each run that has finished
}

func buildWorkingTree(ctx context.Context, dir string) (*build, error) {
	b := &build{name: "the working tree", binary: filepath.Join(dir, "current.test"), resultDir: filepath.Join(dir, "current-results")}
	return b, b.compile(ctx, repository)
}

// buildRelease builds a commit below dir. Its results are kept below cacheDir, unless that is empty.
func buildRelease(ctx context.Context, dir, commit, cacheDir string) (*build, error) {
	tree, archive := filepath.Join(dir, commit), filepath.Join(dir, commit+".tar")
	if err := os.Mkdir(tree, 0o700); err != nil {
		return nil, err
	}
	if _, err := execute(ctx, repository, "git", "archive", "-o", archive, commit); err != nil {
		return nil, fmt.Errorf("%w\nthe clone needs its whole history: run git fetch --unshallow", err)
	}
	if _, err := execute(ctx, tree, "tar", "-xf", archive); err != nil {
		return nil, err
	}
	for _, pkg := range sharedPackages {
		if err := os.RemoveAll(filepath.Join(tree, pkg)); err != nil {
			return nil, err
		}
		if err := os.CopyFS(filepath.Join(tree, pkg), os.DirFS(filepath.Join(repository, pkg))); err != nil {
			return nil, err
		}
	}
	if err := useFlatImports(tree); err != nil {
		return nil, err
	}
	b := &build{name: commit, binary: filepath.Join(dir, commit+".test"), resultDir: filepath.Join(dir, commit+"-results")}
	if err := b.compile(ctx, tree); err != nil || cacheDir == "" {
		return b, err
	}
	binary, err := os.ReadFile(b.binary)
	if err != nil {
		return nil, err
	}
	// The binary is reproducible, so its hash changes exactly when the scenarios or the toolchain do.
	b.resultDir = filepath.Join(cacheDir, fmt.Sprintf("%s-%.8x", commit, sha256.Sum256(binary)))
	return b, nil
}

// groupedImport matches the path of an internal package, with its group.
var groupedImport = regexp.MustCompile(`(raftlease/internal/)\w+/(\w+")`)

// useFlatImports adapts the scenarios in tree to a release whose internal packages are not in groups.
func useFlatImports(tree string) error {
	if _, err := os.Stat(filepath.Join(tree, "internal/base")); err == nil {
		return nil
	}
	files, err := filepath.Glob(filepath.Join(tree, scenarioPackage, "*.go"))
	if err != nil {
		return err
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		if err := os.WriteFile(file, groupedImport.ReplaceAll(source, []byte("$1$2")), 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (b *build) compile(ctx context.Context, tree string) error {
	_, err := execute(ctx, tree, "go", "test", "-trimpath", "-vet=off", "-c", "-o", b.binary, "./"+scenarioPackage)
	return err
}

// run returns the result of one repetition of a scenario, and runs it unless that has been done before.
func (b *build) run(ctx context.Context, seed uint64, repetition int) (r result, err error) {
	file := filepath.Join(b.resultDir, fmt.Sprintf("%d-%d.json", seed, repetition))
	if line, err := os.ReadFile(file); err == nil && json.Unmarshal(line, &r) == nil {
		return r, nil
	}
	out, err := execute(ctx, ".", b.binary, "-test.run=^TestRun_PrintsAResult$", "-test.cpu=1", "-test.timeout=10m", fmt.Sprint("-scenario.seed=", seed))
	if err != nil {
		return r, fmt.Errorf("seed %d on %s: %w", seed, b.name, err)
	}
	_, line, _ := bytes.Cut(out, []byte("result: "))
	line, _, _ = bytes.Cut(line, []byte("\n"))
	if err := json.Unmarshal(line, &r); err != nil {
		return r, fmt.Errorf("seed %d on %s: read the result: %w\n%s", seed, b.name, err, out)
	}
	if err := os.MkdirAll(b.resultDir, 0o700); err != nil {
		return r, err
	}
	return r, os.WriteFile(file, line, 0o600)
}

// execute runs a program in dir, and returns its output.
func execute(ctx context.Context, dir, program string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%v: %w\n%s", cmd, err, out)
	}
	return out, nil
}
