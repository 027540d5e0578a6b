package compat

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"

	"github.com/raftlease/raftlease"
)

// crashAtEachWrite starts this build on copies of the directory of a stopped node. For each kind of system call that
// changes the directory, strace kills one run at the first call, another at the second call, and so on. The next start
// must find the same state every time. strace counts calls per thread, so some calls may be skipped.
func (p *processCluster) crashAtEachWrite(id string, args ...string) {
	t := p.t
	// The node opens its directory, and then ends because its port is taken.
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer taken.Close()
	open := func(dir string, strace ...string) (killed bool) {
		line := append(strace, programOf("current"), "node", "--id", id, "--dir", dir, "--listen", taken.Addr().String())
		cmd := exec.Command(line[0], append(line[1:], args...)...)
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState == nil {
			t.Fatal(err)
		}
		killed = !cmd.ProcessState.Exited()
		if !killed && !strings.Contains(string(out), taken.Addr().String()) {
			t.Fatalf("%v: %v\n%s", line, err, out)
		}
		return killed
	}
	// state starts a node on a copy of the directory under strace, starts it again without strace if it was killed, and
	// returns what the copy then holds.
	state := func(strace ...string) (_ string, killed bool) {
		dir := t.TempDir()
		must(t, os.CopyFS(dir, os.DirFS(p.DirOf(id))))
		killed = open(dir, strace...)
		if killed {
			open(dir)
		}
		info, err := raftlease.InspectDirectory(dir)
		must(t, err)
		return fmt.Sprintf("%+v", info), killed
	}
	want, _ := state()
	crashes := 0
	for _, call := range []string{"fsync", "fdatasync", "pwrite64", "ftruncate", "/^rename", "/^unlink"} {
		for n, killed := 1, true; killed; n++ {
			var got string
			got, killed = state("strace", "-f", "-qq", "-o", os.DevNull, "-e", "trace="+call, "-e", fmt.Sprintf("inject=%s:signal=KILL:when=%d", call, n))
			if got != want {
				t.Errorf("after a crash at %s number %d:\ngot  %s\nwant %s", call, n, got, want)
			}
			if killed {
				crashes++
			}
		}
	}
	t.Logf("%v: %d crashes", args[2:], crashes)
	if crashes < 3 {
		t.Errorf("only %d crashes were injected", crashes)
	}
}
