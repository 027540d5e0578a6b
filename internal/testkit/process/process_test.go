//go:build unix

package process

import (
	"os/exec"
	"slices"
	"testing"
)

func shell(script string) *exec.Cmd { return exec.Command("sh", "-c", script) }

func TestStart_CollectsOutputBeforeTheExit(t *testing.T) {
	var got []int
	p := Options{OnLine: DecodeJSON(func(n int) { got = append(got, n) })}.Start(t, shell("echo 1; echo text; echo 2; echo failed >&2; exit 3"))
	if code := p.Wait(); code != 3 || !p.Exited() || p.Log() != "failed\n" || !slices.Equal(got, []int{1, 2}) {
		t.Errorf("got the exit code %d, the log %q and the values %v", code, p.Log(), got)
	}
}

func TestDialog_KeepsLinesAfterTheExit(t *testing.T) {
	d := StartDialog(t, shell("read line; echo $line; echo last"))
	var echo int
	if err := d.Call([]byte("7"), &echo); err != nil || echo != 7 {
		t.Errorf("got %d, %v; want 7", echo, err)
	}
	d.WantExit(0)
	if line, err := d.ReadLine(); string(line) != "last\n" {
		t.Errorf("got %q, %v; want the last line", line, err)
	}
}

func TestScope_KillsAFrozenProcessAfterLaterCleanups(t *testing.T) {
	var p *Process
	t.Run("test", func(t *testing.T) {
		scope := Scope(t)
		t.Cleanup(func() {
			if p.Exited() {
				t.Error("the process was killed before the cleanup of its client")
			}
		})
		p = Start(scope, exec.Command("cat"))
		p.Freeze()
	})
	if !p.Exited() {
		t.Error("the process has outlived its test")
	}
}
