package clients

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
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
	t.Setenv("RAFTLEASE_ADDR", strings.Join(c.nodes.AddrList(), ","))
	for _, addr := range c.nodes.AddrList() {
		c.output(c.nodes.Command("run", "ready", "--addr", addr, "--", "true"))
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
	wheel := documentedPackage(t, clone, `raftlease-\S+\.whl`)
	wantBuildIgnored(t, clone, "../../../clients/python")
	python := install(t, wheel)
	t.Run("names its license", func(t *testing.T) {
		runProgram(t, tests, python, "-c", "from importlib.metadata import metadata; assert metadata('raftlease')['License'] == 'Apache-2.0'")
	})
	t.Run("builds without a warning", func(t *testing.T) { // the system's setuptools is too old to know the deprecations
		runProgram(t, copyOutsideCheckout(t, "../../../clients/python"), requirePythonVersion(t, supportedPythons[0]), "-c",
			"import warnings; from setuptools import build_meta; warnings.simplefilter('error'); build_meta.build_wheel('dist')")
	})
	t.Run("over the latest release", func(t *testing.T) {
		releases := strings.Fields(readFile(t, "../../compat/releases.txt"))
		python := install(t, extractRelease(t, releases[len(releases)-1], "clients/python"))
		runProgram(t, tests, python, "-m", "pip", "install", "--no-index", wheel)
		runProgram(t, tests, python, "-c",
			"import importlib.metadata, raftlease.aio, sys; assert raftlease.__version__ == importlib.metadata.version('raftlease') == sys.argv[1]",
			strings.Split(filepath.Base(wheel), "-")[1])
	})
	// remaining has the test modules that have not run yet.
	remaining, err := fs.Glob(os.DirFS(tests), "test_*.py")
	if err != nil {
		t.Fatal(err)
	}
	t.Run("oldest and newest Python", func(t *testing.T) {
		t.Setenv("PYTHONPATH", wheel)
		all := map[string]func(t *testing.T){
			"provider loop": func(t *testing.T) { checkProviderLoop(t, c, python, filepath.Join(tests, "provider_loop.py")) },
		}
		for _, version := range supportedPythons {
			python := requirePythonVersion(t, version)
			for _, module := range []string{"test_aio.py", "test_cancellation.py", "test_lock.py", "test_once.py"} {
				all[version+" "+module] = func(t *testing.T) { runProgram(t, tests, python, "-m", "unittest", module) }
			}
			for name, r := range pythonRecipes(t, python, tests) {
				all[version+" "+name] = func(t *testing.T) { r.check(t, c) }
			}
		}
		runConcurrently(t, all)
		remaining = slices.DeleteFunc(remaining, func(module string) bool { return all[supportedPythons[0]+" "+module] != nil })
	})
	t.Run("threads, asyncio and servers", func(t *testing.T) {
		runProgram(t, tests, append([]string{python, "-m", "unittest"}, remaining...)...)
	})
	t.Run("recipes under gunicorn", func(t *testing.T) { checkRecipesUnderGunicorn(t, c, python, tests) })
	t.Run("waiting", func(t *testing.T) { checkWaiting(t, c, python, filepath.Join(tests, "waiter.py")) })
	t.Run("credentials", func(t *testing.T) { checkCredentialErrors(t, c, python, filepath.Join(tests, "waiter.py")) })
	t.Run("the README's first programs", func(t *testing.T) {
		lock := "order_id, pay = 7, lambda order, token: print('paid', order)\n" + codeBlock(t, readFile(t, pythonReadme), "order/")
		checkFirstPrograms(t, c.nodes.Program, pythonReadme, lock, python, filepath.Join(tests, "first.py"))
	})
	t.Run("a first start", func(t *testing.T) { checkFirstStart(t, python, filepath.Join(tests, "waiter.py")) })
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
	wantBuildIgnored(t, clone, typescriptDir)
	runProgram(t, project, "npm", "install", "--ignore-scripts", documentedPackage(t, clone, `raftlease-\S+\.tgz`))
	t.Setenv("DENO_NO_UPDATE_CHECK", "1")
	t.Setenv("DO_NOT_TRACK", "1") // Bun sends no crash report
	checkInstalledInNode(t, c, project, map[string]func(t *testing.T){
		"busy in Bun":  func(t *testing.T) { checkBusyEventLoop(t, c, project, requireProgram(t, "bun")) },
		"busy in Deno": func(t *testing.T) { checkBusyEventLoop(t, c, project, requireProgram(t, "deno"), "run", "--allow-all") },
	})
}

// checkInstalledInNode tests the client that is installed in project, with the Node.js in PATH. The tests in more run
// beside those that mostly wait.
func checkInstalledInNode(t *testing.T, c *cluster, project string, more map[string]func(t *testing.T)) {
	t.Run("runtimes and tools", func(t *testing.T) { runProgram(t, project, "npm", "test") })
	t.Run("recipes and proxies", func(t *testing.T) {
		all := map[string]func(t *testing.T){
			"provider loop": func(t *testing.T) { checkProviderLoop(t, c, "node", filepath.Join(project, "provider-loop.mjs")) },
			"the README's first programs": func(t *testing.T) {
				readme := typescriptDir + "/README.md"
				lock := "const orderId = 7, pay = (order) => console.log('paid', order);\n" + codeBlock(t, readFile(t, readme), "order/")
				checkFirstPrograms(t, c.nodes.Program, readme, lock, "node", filepath.Join(project, "first.mjs"))
			},
			"a first start": func(t *testing.T) { checkFirstStart(t, "node", filepath.Join(project, "waiter.mjs")) },
			"busy":          func(t *testing.T) { checkBusyEventLoop(t, c, project, "node") },
			"behind nginx":  func(t *testing.T) { checkBehindNginx(t, c, filepath.Join(project, "behind-proxy.mjs")) },
		}
		maps.Copy(all, more)
		for name, r := range nodeRecipes(t, project) {
			all[name] = func(t *testing.T) { r.check(t, c) }
		}
		runConcurrently(t, all)
	})
	t.Run("waiting", func(t *testing.T) { checkWaiting(t, c, "node", filepath.Join(project, "waiter.mjs")) })
	t.Run("credentials", func(t *testing.T) { checkCredentialErrors(t, c, "node", filepath.Join(project, "waiter.mjs")) })
	t.Run("many leases", func(t *testing.T) { checkManyLeases(t, c.nodes.Program, "node", filepath.Join(project, "many.mjs")) })
	t.Run("once excludes Go", func(t *testing.T) { checkOnceExcludesGo(t, c, "node", filepath.Join(project, "once.js")) })
}
