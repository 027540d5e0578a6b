package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
)

// memberVariable is an environment variable that contains a member as JSON. If it is set, this process is that member.
const memberVariable = "RAFTLEASE_COMPARE_MEMBER"

// member is a server of a cluster, in a process of its own.
type member struct {
	System string
	Dir    string
	Addrs  []string // two for each member
	Index  int
}

// memberStarter starts m in this process, and returns its address for clients.
type memberStarter func(m member) (addr string, leads func() bool, err error)

var memberStarters = map[string]memberStarter{"raftlease": startNodeMember}

// spawnMembers starts the processes of a cluster, and returns its leader's address. The caller must call stop, even
// after an error.
func spawnMembers(ctx context.Context, system, dir string) (leader string, stop func(), err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	stop = func() {
		cancel(nil)
		running.Wait()
	}
	self, selfErr := os.Executable()
	addrs, err := freeAddrs(2 * members)
	if err := errors.Join(selfErr, err); err != nil {
		return "", stop, err
	}
	leaders := make(chan string, members)
	for i := range members {
		encoded, err := json.Marshal(member{system, dir, addrs, i})
		cmd := exec.CommandContext(ctx, self)
		cmd.Env, cmd.Stderr = append(os.Environ(), memberVariable+"="+string(encoded)), os.Stderr
		_, inErr := cmd.StdinPipe()
		out, outErr := cmd.StdoutPipe()
		if err := errors.Join(err, inErr, outErr, cmd.Start()); err != nil {
			return "", stop, err
		}
		running.Go(func() {
			var addr string
			if _, err := fmt.Fscan(out, &addr); err == nil {
				leaders <- addr
			}
			cancel(fmt.Errorf("member %d of %s has exited: %v", i, system, cmd.Wait()))
		})
	}
	select {
	case leader = <-leaders:
	case <-ctx.Done():
	}
	return leader, stop, context.Cause(ctx)
}

// runMember is the main function of a member's process. It prints the member's address once that leads, and returns
// when the parent process closes standard input.
func runMember(ctx context.Context, encoded string) error {
	var m member
	if err := json.Unmarshal([]byte(encoded), &m); err != nil {
		return fmt.Errorf("read %s: %w", memberVariable, err)
	}
	addr, leads, err := memberStarters[m.System](m)
	if err != nil {
		return err
	}
	go func() { // ends with the process
		if _, err := waitForLeader(ctx, []member{m}, func(member) bool { return leads() }); err == nil {
			fmt.Println(addr)
		}
	}()
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}
