package architecture

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/test/loopback"
	"github.com/raftlease/raftlease/test/process"
	"github.com/raftlease/raftlease/transport/secure"
)

const gettingStartedPath = repoRoot + "/docs/guides/getting-started.md"

// The page's program builds in a module of its own, and its job goes on after the replica that ran it is killed.
func TestGettingStarted_ProgramSurvivesAKill(t *testing.T) {
	if testing.Short() || runtime.GOOS == "windows" {
		t.Skip("slow: builds a program, and sends it signals")
	}
	t.Parallel()
	page, err := os.ReadFile(gettingStartedPath)
	if err != nil {
		t.Fatal(err)
	}
	source := strings.Replace(goBlock.FindStringSubmatch(string(page))[1], "@every 5s", "@every 1s", 1)
	var ports []string
	for _, shown := range []string{"7400", "7401", "7402"} {
		addr := loopback.Addr(t)
		port := addr[strings.LastIndex(addr, ":")+1:]
		source, ports = strings.Replace(source, `:`+shown+`"`, `:`+port+`"`, 1), append(ports, port)
	}
	s := newServiceFrom(t, source)
	s.runGo("build", "-o", "hello", ".")

	ranOn := make(chan int, 1000)
	var replicas []*process.Process
	secret := secure.New()
	for i, port := range ports {
		cmd := exec.Command(filepath.Join(s.dir, "hello"), port)
		cmd.Dir, cmd.Env = s.dir, append(os.Environ(), "RAFTLEASE_SECRET="+secret)
		replicas = append(replicas, process.Options{OnLine: func([]byte) { ranOn <- i }}.Start(t, cmd))
	}
	awaitRun := func() (replica int) {
		select {
		case replica = <-ranOn:
		case <-time.After(2 * time.Minute):
			t.Fatal("the job does not run")
		}
		return replica
	}
	killed := awaitRun()
	replicas[killed].Signal(syscall.SIGKILL)
	survivor := awaitRun()
	for survivor == killed {
		survivor = awaitRun()
	}
	replicas[survivor].Signal(syscall.SIGTERM)
	replicas[survivor].WantExit(0)
}
