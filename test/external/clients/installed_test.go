package clients

import (
	"path/filepath"
	"strings"
	"testing"
)

// startClusterWithEnv starts a cluster, and sets the environment variables through which the client programs find it.
// The calling test therefore cannot be parallel.
func startClusterWithEnv(t *testing.T) *cluster {
	t.Helper()
	c := startCluster(t, false)
	marks, err := filepath.Abs("../../../clients/marks.json")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("MARKS", marks)
	t.Setenv("RAFTLEASE_ADDR", strings.Join(c.addresses, ","))
	for _, addr := range c.addresses {
		c.output(c.command("run", "ready", "--addr", addr, "--", "true"))
	}
	return c
}

// The test installs the client as its README describes. The additional flags keep pip from downloading setuptools.
func TestPython_Installed(t *testing.T) {
	system := requirePython(t, "apscheduler, gevent, gunicorn, uvicorn, setuptools, pip, wheel")
	t.Setenv("PYTHONPATH", "")
	install := func(t *testing.T, source string) (python string) {
		dir := t.TempDir()
		runProgram(t, dir, system, "-m", "venv", "--system-site-packages", "--without-pip", ".")
		python = filepath.Join(dir, "bin", "python")
		runProgram(t, dir, python, "-m", "pip", "install", "--no-index", "--no-build-isolation", source)
		return python
	}
	c := startClusterWithEnv(t)
	clone, tests := copyOutsideCheckout(t, "../../../clients/python"), copyOutsideCheckout(t, "python")

	t.Run("from a clone", func(t *testing.T) {
		runProgram(t, tests, install(t, clone), "-m", "unittest", "test_aio.Run.test_once")
	})

	runProgram(t, clone, system, "-m", "pip", "wheel", "--no-index", "--no-build-isolation", ".")
	python := install(t, onlyMatch(t, clone, "raftlease-*.whl"))
	t.Run("threads, asyncio and servers", func(t *testing.T) { runProgram(t, tests, python, "-m", "unittest") })
	t.Run("gevent", func(t *testing.T) { runProgram(t, tests, python, "with_gevent.py", "early") })
	t.Run("gevent patches after the import", func(t *testing.T) { runProgram(t, tests, python, "with_gevent.py", "late") })
	t.Run("once excludes Go", func(t *testing.T) { checkOnceExcludesGo(t, c, python, filepath.Join(tests, "once.py")) })
}

// The test installs the client as its README describes.
func TestTypeScript_Installed(t *testing.T) {
	requireNode(t)
	t.Setenv("npm_config_audit", "false")
	t.Setenv("npm_config_prefer_offline", "true")
	c := startClusterWithEnv(t)
	clone, project := copyOutsideCheckout(t, typescriptDir), copyOutsideCheckout(t, "node")
	runProgram(t, clone, "npm", "install")

	t.Run("from a clone", func(t *testing.T) {
		runProgram(t, clone, "npm", "run", "build")
		dir := t.TempDir()
		runProgram(t, dir, "npm", "install", "--prefix", ".", clone)
		runProgram(t, dir, "node", "-e", `new (require("raftlease").Client)(["a:1"]); import("raftlease").then(({ Client }) => new Client(["a:1"]))`)
	})

	runProgram(t, clone, "npm", "pack")
	runProgram(t, project, "npm", "install", "--ignore-scripts", onlyMatch(t, clone, "raftlease-*.tgz"))
	t.Run("runtimes and tools", func(t *testing.T) { runProgram(t, project, "npm", "test") })
	t.Run("once excludes Go", func(t *testing.T) { checkOnceExcludesGo(t, c, "node", filepath.Join(project, "once.js")) })
}
