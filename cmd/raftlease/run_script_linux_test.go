package main

import (
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// What run meets in shell scripts.
func TestRun_InScripts(t *testing.T) {
	t.Parallel()
	addr := oneNode(t)
	// The worker needs a while to stop when its script is gone.
	const wrapped = `(trap 'while kill -0 $$; do sleep 0.02; done; sleep 0.1; echo cleaned; exit' TERM
		echo ready; while :; do sleep 0.02; done); echo after`
	t.Run("the worker has the grace when its script ends at once", func(t *testing.T) {
		r := background(t, "run", "job", "--addr", addr, "--grace", "1m", "--", "sh", "-c", wrapped)
		r.says("ready")
		r.signal(syscall.SIGTERM)
		r.says("cleaned")
		r.ends(-int(syscall.SIGTERM))
	})
	for name, wrapper := range map[string]string{
		"waits for it":     `trap 'echo stopping' TERM INT; sh -c "$0"`,
		"exits at the end": `trap 'sleep 0.8; exit' TERM INT; sh -c "$0" & wait`,
	} {
		for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
			t.Run("the worker has its own grace when its script "+name+"/"+s.String(), func(t *testing.T) {
				t.Parallel()
				const worker = `trap 'sleep 0.3; echo cleaned; exit' TERM; echo ready; while :; do sleep 0.02; done`
				r := background(t, "run", t.Name(), "--addr", addr, "--grace", "1s", "--", "sh", "-c", wrapper, worker)
				r.says("ready")
				r.signal(s)
				r.says("cleaned")
				r.says("")
				_ = r.cmd.Wait() // the script may have been killed
			})
		}
	}
	t.Run("the worker has no more than the grace", func(t *testing.T) {
		r := background(t, "run", "job", "--addr", addr, "--grace", "100ms", "--",
			"sh", "-c", `sh -c 'trap "" TERM; echo $$; exec sleep 1000'; echo after`)
		worker := r.process()
		r.signal(syscall.SIGTERM)
		dies(t, "the worker", worker)
		r.ends(-int(syscall.SIGTERM))
	})
	t.Run("the process that reads the output is none of the program's", func(t *testing.T) {
		cmd := start(t, "run", "job", "--addr", addr, "--", "echo", "logged")
		cmd.Args = append([]string{"bash", "-c", `exec > >(sort); exec "$0" "$@"`, cmd.Path}, cmd.Args[1:]...)
		cmd.Path, cmd.Err = exec.LookPath("bash")
		if out, err := cmd.Output(); err != nil || string(out) != "logged\n" {
			t.Errorf("output %q, %v; want that of the program", out, err)
		}
	})
	t.Run("a script without #! is run by sh", func(t *testing.T) {
		script := filepath.Join(t.TempDir(), "script")
		// Not written by this process, whose other children would keep the file busy.
		output(t, "sh", "-c", `echo 'echo "got $1"; exit 7' >"$0"; chmod +x "$0"`, script)
		r := background(t, "run", "job", "--addr", addr, "--", script, "a  b")
		r.says("got a  b")
		r.ends(7)
		r = background(t, "run", "--shards", "parts", "--count", "1", "--ttl", "5s", "--addr", addr, "--", script, "{shard}")
		r.says("got 0")
		r.signal(syscall.SIGTERM)
		r.ends(exitDone)
	})
	t.Run("SIGTERM ends the wait of --at-least too, and the name stays taken", func(t *testing.T) {
		r := background(t, "run", "long", "--addr", addr, "--at-least", "1h", "--", "sh", "-c", "echo ready; exec sleep 1000")
		r.says("ready")
		r.signal(syscall.SIGTERM)
		r.ends(-int(syscall.SIGTERM))
		command(t, nil, "acquire", "long", "--addr", addr, "--owner", "another").want(t, exitHeld)
	})
	t.Run("exit code 75 of the program is no conflict", func(t *testing.T) {
		background(t, "run", "job", "--addr", addr, "--conflict-exit-code", "0", "--", "sh", "-c", "exit 75").ends(75)
	})
	t.Run("a longer --timeout does not lengthen --wait", func(t *testing.T) {
		background(t, "run", "job", "--addr", "127.0.0.1:1", "--wait", "100ms", "--timeout", "3s", "--", "true").ends(exitUnavailable, "timed out after 100ms")
	})
}
