//go:build unix

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestMain lets the test binary act as the program.
func TestMain(m *testing.M) {
	if os.Getenv("ORDERS_TEST_MAIN") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

type logLine struct {
	Msg, Replica, Lease, URL, State string
	PID                             int
	Token                           uint64
}

// TestLocal follows README.md: it starts three replicas, queries one, stops the poller's replica, and stops all.
func TestLocal(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs four processes in real time")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, os.Args[0], "-local", "3", "-interval", "100ms")
	cmd.Env, cmd.Stderr = append(os.Environ(), "ORDERS_TEST_MAIN=1", "TMPDIR="+t.TempDir()), os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		cancel()
		_ = cmd.Wait()
	}()

	lines := bufio.NewScanner(out)
	started, working, exited := map[string]logLine{}, map[string]logLine{}, map[string]string{}
	until := func(what string, done func() bool) {
		t.Helper()
		for !done() {
			var l logLine
			if !lines.Scan() || json.Unmarshal(lines.Bytes(), &l) != nil {
				t.Fatalf("waiting for %s: the log ends with %q (error: %v)", what, lines.Text(), lines.Err())
			}
			switch l.Msg {
			case "working":
				working[l.Lease] = l
				continue
			case "replica started":
				started[l.Replica] = l
			case "replica exited":
				exited[l.Replica] = l.State
			}
			t.Log(lines.Text())
		}
	}
	until("the poller and four shards", func() bool { return len(started) == 3 && len(working) == 5 })
	first := working["poller"]
	for path, want := range map[string]string{
		"": first.Replica, "status": `"leaderId"`, "leases/livez": "", "ready": "ok", "metrics": "\nraftlease_voters 3\n",
	} {
		resp, err := http.Get(started[first.Replica].URL + path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || resp.StatusCode != http.StatusOK || !strings.Contains(string(body), want) {
			t.Errorf("GET /%s: status %d, error %v, want %q in\n%s", path, resp.StatusCode, err, want, body)
		}
	}

	if err := syscall.Kill(started[first.Replica].PID, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	until("the next poller", func() bool { return working["poller"].Replica != first.Replica })
	if next := working["poller"]; next.Token <= first.Token {
		t.Errorf("token %d follows token %d", next.Token, first.Token)
	}
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	until("all replicas to exit", func() bool { return len(exited) == 3 })
	for replica, state := range exited {
		if state != "exit status 0" {
			t.Errorf("%s: %s", replica, state)
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}
