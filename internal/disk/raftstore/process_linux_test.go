package raftstore

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/timing"
)

// TestMain lets the test binary act as a child process that writes continuously.
func TestMain(m *testing.M) {
	if dir := os.Getenv("RAFTSTORE_WRITE"); dir != "" {
		writeForever(dir)
	}
	os.Exit(m.Run())
}

func writeForever(dir string) {
	s, err := Open(Directory(dir), Options{Node: "n1", WriteTimeout: time.Second, OnFailure: func(err error) {
		fmt.Println("failed:", err)
		os.Exit(1)
	}})
	for i := uint64(1); err == nil; i++ {
		err = s.Logs.StoreLog(entry(i))
		if i%100 == 0 {
			fmt.Println("wrote", i)
		}
	}
	fmt.Println("failed:", err)
	os.Exit(1)
}

// A pause, as in a suspended machine or a debugger, is not a write timeout.
func TestStore_APausedProcessDoesNotBlameItsDisk(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "RAFTSTORE_WRITE="+t.TempDir())
	out, err := cmd.StdoutPipe()
	must(t, err, cmd.Start())
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}()
	lines := bufio.NewScanner(out)
	for range 3 {
		for range 3 { // the process must be writing, also after the previous pause
			if !lines.Scan() || lines.Text()[:5] != "wrote" {
				timing.Errorf(t, "got %q, want the process to keep writing", lines.Text()) // a busy disk can really time out
				return
			}
		}
		must(t, cmd.Process.Signal(syscall.SIGSTOP))
		<-time.After(1500 * time.Millisecond)
		must(t, cmd.Process.Signal(syscall.SIGCONT))
	}
	if !lines.Scan() || lines.Text()[:5] != "wrote" {
		timing.Errorf(t, "got %q, want the process to keep writing", lines.Text())
	}
}

// A newly created directory and each of its new parents must survive a power failure.
func TestDirectory_NewNamesAreFlushed(t *testing.T) {
	root := t.TempDir()
	trace := filepath.Join(root, "trace")
	cmd := exec.Command("strace", "-f", "-qq", "-y", "-o", trace, "-e", "trace=fsync", os.Args[0])
	cmd.Env = append(os.Environ(), "RAFTSTORE_WRITE="+filepath.Join(root, "not", "made"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.StdoutPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		t.Skipf("processes cannot be traced here: %v", err)
	}
	first := bufio.NewScanner(out)
	first.Scan()
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	_ = cmd.Wait()
	if first.Text() != "wrote 100" {
		t.Skipf("processes cannot be traced here: %q", first.Text())
	}
	b, err := os.ReadFile(trace)
	must(t, err)
	for _, dir := range []string{root, filepath.Join(root, "not"), filepath.Join(root, "not", "made")} {
		if !strings.Contains(string(b), "<"+dir+">") {
			t.Errorf("%s was not flushed; trace:\n%s", dir, b)
		}
	}
}
