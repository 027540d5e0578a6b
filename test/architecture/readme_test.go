package architecture

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/test/loopback"
	"github.com/raftlease/raftlease/test/process"
)

const readmePath = repoRoot + "/README.md"

// readmeService is the service into which a reader pastes the README's first block.
const readmeService = `package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/jobs"
)

func main() {
	if err := serve(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func pollOrders(ctx context.Context, token uint64) error {
	fmt.Println("polling with token", token)
	<-ctx.Done()
	return ctx.Err()
}

func serve(ctx context.Context) error {
BLOCK}
`

var (
	laptopSettings     = regexp.MustCompile("On a laptop, use `([^`]+)`")
	productionSettings = regexp.MustCompile(`(?s)Dir: .*Founders\([^)]*\)`)
)

// The README's first block builds as it is. With the README's settings for a laptop, it polls again after a lost lease,
// and exits with 0 on SIGTERM.
func TestReadme_ProgramSurvivesALostLease(t *testing.T) {
	if testing.Short() || runtime.GOOS == "windows" {
		t.Skip("slow: builds a program, and sends it signals")
	}
	t.Parallel()
	page, err := os.ReadFile(readmePath)
	if err != nil {
		t.Fatal(err)
	}
	source := strings.Replace(readmeService, "BLOCK", goBlock.FindStringSubmatch(string(page))[1], 1)
	s := newServiceFrom(t, source)
	s.runGo("build", "-o", os.DevNull, ".")

	addr := loopback.Addr(t)
	settings := strings.Replace(laptopSettings.FindStringSubmatch(string(page))[1], "127.0.0.1:7400", addr, 1)
	if err := os.WriteFile(filepath.Join(s.dir, "main.go"), []byte(productionSettings.ReplaceAllLiteralString(source, settings)), 0o600); err != nil {
		t.Fatal(err)
	}
	s.runGo("build", "-o", "orders", ".")

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.Command(filepath.Join(s.dir, "orders"))
	cmd.Dir = s.dir
	polls := make(chan struct{}, 100)
	replica := process.Options{OnLine: func([]byte) { polls <- struct{}{} }}.Start(t, cmd)
	awaitPoll := func(when string) {
		select {
		case <-polls:
		case <-replica.Done():
			t.Fatalf("the service exits %s:\n%s", when, replica.Log())
		case <-ctx.Done():
			t.Fatalf("the service does not poll %s:\n%s", when, replica.Log())
		}
	}
	awaitPoll("after its start")
	operator, err := client.Dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	defer operator.Close()
	if _, err := operator.Break(ctx, "poller"); err != nil {
		t.Fatal(err)
	}
	awaitPoll("after a lost lease")
	replica.Signal(syscall.SIGTERM)
	replica.WantExit(0)
}
