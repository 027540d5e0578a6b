//go:build unix

package main

import (
	"fmt"
	"net/http"
	"os/exec"
	"syscall"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/process"
)

// One replica starts as the README says, and continues after its last ticket when it is restarted.
func TestStandby_RunsAloneOnEitherStore(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts processes")
	}
	for _, store := range []string{"raft", "postgres"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			env := []string{"RAFTLEASE_CLUSTER=alone", "RAFTLEASE_LISTEN=" + loopback.Addr(t), "RAFTLEASE_DIR=" + t.TempDir()}
			if store == "postgres" {
				env = []string{"RAFTLEASE_STORE=" + startPostgres(t).DSN}
			}
			addr := loopback.Addr(t)
			for issued := range uint64(2) {
				p := startChild(t, child{Args: []string{"-http", addr, "-drain", "0"}}, env...)
				stream, latest := openStream(t, addr)
				status, number, err := requestTicket(t.Context(), addr, "alice")
				announced, _ := readEvent(stream)
				if latest != issued || status != http.StatusOK || number != issued+1 || announced != number {
					t.Errorf("after %d tickets, got the events %d and %d, and the ticket %d with status %d and error %v",
						issued, latest, announced, number, status, err)
				}
				p.Signal(syscall.SIGTERM)
				p.WantExit(0)
			}
		})
	}
}

// The program of the guide runs as two replicas, which count together.
func TestCounter_RunsAsPrinted(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts processes")
	}
	t.Parallel()
	program, dsn := buildProgram(t, "./counter"), startPostgres(t).DSN
	var replicas []*process.Process
	for want := 1; want <= 2; want++ {
		addr := loopback.Addr(t)
		replicas = append(replicas, startCommand(t, exec.Command(program), "DATABASE_URL="+dsn, "OWN_URL=http://"+addr))
		eventually(t, "the replica is ready", func() bool { return probe(addr, "/ready") })
		resp, err := webClient.Post("http://"+addr+"/count", "", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		var count int
		if _, err := fmt.Fscanln(resp.Body, &count); err != nil || count != want {
			t.Errorf("got the count %d with status %d and error %v, want %d", count, resp.StatusCode, err, want)
		}
	}
	for _, p := range replicas {
		p.Signal(syscall.SIGTERM)
	}
	for _, p := range replicas {
		p.WantExit(0)
	}
}

func TestStandby_RejectsBadSettings(t *testing.T) {
	addr := loopback.Addr(t)
	alone := []string{"RAFTLEASE_CLUSTER=alone", "RAFTLEASE_LISTEN=" + loopback.Addr(t), "RAFTLEASE_DIR=" + t.TempDir()}
	for _, c := range []struct {
		args, env []string
		want      string
	}{
		{nil, nil, "set either RAFTLEASE_CLUSTER"},
		{nil, append(alone, "RAFTLEASE_STORE=x"), "set either RAFTLEASE_CLUSTER"},
		{[]string{"-http", ":0"}, alone, "set -url"},
		{[]string{"-url", "10.0.0.7"}, alone, "an absolute URL"},
		{[]string{"-wait", "-1s"}, alone, "must not be negative"},
	} {
		args := append([]string{"-http", addr, "-drain", "0"}, c.args...)
		startChild(t, child{Args: args}, c.env...).WantExit(1, c.want)
	}
}
