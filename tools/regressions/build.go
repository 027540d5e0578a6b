package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

const (
	repository      = ".." // the working directory is tools/
	scenarioPackage = "test/cluster/scenario"
)

// sharedPackages are copied from the working tree into the release, so that both builds run on the same network.
var sharedPackages = []string{scenarioPackage, "transport/memnet"}

// build is the test binary of the scenarios for one version of the library. It is safe for concurrent use.
type build struct {
	name, binary string
}

func buildWorkingTree(ctx context.Context, dir string) (*build, error) {
	b := &build{name: "the working tree", binary: filepath.Join(dir, "current.test")}
	return b, b.compile(ctx, repository)
}

// buildRelease builds a commit below dir.
func buildRelease(ctx context.Context, dir, commit string) (*build, error) {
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
	b := &build{name: commit, binary: filepath.Join(dir, commit+".test")}
	return b, b.compile(ctx, tree)
}

func (b *build) compile(ctx context.Context, tree string) error {
	_, err := execute(ctx, tree, "go", "test", "-trimpath", "-vet=off", "-c", "-o", b.binary, "./"+scenarioPackage)
	return err
}

// run executes a scenario once, in a process of its own, so that no run inherits state from another.
func (b *build) run(ctx context.Context, seed uint64) (r result, err error) {
	out, err := execute(ctx, ".", b.binary, "-test.run=^TestRun_PrintsAResult$", "-test.cpu=1", "-test.timeout=10m", fmt.Sprint("-scenario.seed=", seed))
	if err != nil {
		return r, fmt.Errorf("seed %d on %s: %w", seed, b.name, err)
	}
	_, line, _ := bytes.Cut(out, []byte("result: "))
	line, _, _ = bytes.Cut(line, []byte("\n"))
	if err := json.Unmarshal(line, &r); err != nil {
		return r, fmt.Errorf("seed %d on %s: read the result: %w\n%s", seed, b.name, err, out)
	}
	return r, nil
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
