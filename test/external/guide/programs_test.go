//go:build unix

package guide

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/loopback"
	kitpoll "github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/transport/secure"
)

// These tests crash and freeze the complete programs of the manual, which takes their real TTL. The tests in
// test/architecture follow the same pages word by word.

var (
	printedProgram = regexp.MustCompile("(?ms)^```go\n(package main\n.*?)^```$")
	printedToken   = regexp.MustCompile(`(?m)^(?:polling with|replica \d+ polls: process \d+,) token (\d+)$`)
	printedReport  = regexp.MustCompile(`writing the report for (.*)`)
)

var awaitProgram = kitpoll.Every(50*time.Millisecond, 2*time.Minute)

// buildPrintedProgram builds the program on a page, after replacing each old string with its new one.
func buildPrintedProgram(t *testing.T, page string, oldNew ...string) (program string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../..", page))
	check(t, err)
	program = filepath.Join(t.TempDir(), "main")
	source := strings.NewReplacer(oldNew...).Replace(printedProgram.FindStringSubmatch(string(text))[1])
	check(t, os.WriteFile(program+".go", []byte(source), 0o600))
	if out, err := exec.Command("go", "build", "-o", program, program+".go").CombinedOutput(); err != nil {
		t.Fatalf("build the program of %s: %v\n%s", page, err, out)
	}
	return program
}

func startPrintedProgram(t *testing.T, program, secret string, args ...string) *process.Process {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Env = filepath.Dir(program), append(os.Environ(), "RAFTLEASE_SECRET="+secret)
	return process.Start(t, cmd)
}

// awaitPoller waits until one of the replicas polls with a token above old.
func awaitPoller(t *testing.T, old uint64, replicas ...*process.Process) (holder *process.Process, token uint64) {
	t.Helper()
	token = old
	awaitProgram(t, "a replica polls with a larger token", func() bool {
		for _, replica := range replicas {
			for _, m := range printedToken.FindAllStringSubmatch(replica.Log(), -1) {
				printed, err := strconv.ParseUint(m[1], 10, 64)
				check(t, err)
				if printed > token {
					holder, token = replica, printed
				}
			}
		}
		return holder != nil
	})
	return holder, token
}

func TestReadmeProgram_PollsAgainAfterACrashAndAFreeze(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: waits for two leases to expire")
	}
	t.Parallel()
	program := buildPrintedProgram(t, "README.md")
	replica, token := awaitPoller(t, 0, startPrintedProgram(t, program, ""))

	replica.Kill()
	killed := time.Now()
	replica, token = awaitPoller(t, token, startPrintedProgram(t, program, ""))
	if took := time.Since(killed); took < 15*time.Second {
		t.Errorf("the program polls again after %v, want it to wait for the old lease", took)
	}

	replica.Freeze()
	time.Sleep(16 * time.Second) // the fault: a freeze that outlasts the TTL
	replica.Thaw()
	awaitPoller(t, token, replica)
	replica.Signal(syscall.SIGTERM)
	replica.WantExit(0)
	if log := replica.Log(); strings.Count(log, "stopped polling") != strings.Count(log, "polling with token") {
		t.Error("a call of poll has not stopped")
	}
}

// The holder freezes and resumes, and later all replicas crash at once. The tokens keep rising, the reports go on, and
// none is written twice.
func TestGettingStartedProgram_SurvivesAFreezeAndACrashOfAll(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: waits for two leases to expire")
	}
	t.Parallel()
	var ports, oldNew []string
	for _, shown := range []string{"7400", "7401", "7402"} {
		addr := loopback.Addr(t)
		port := addr[strings.LastIndex(addr, ":")+1:]
		ports, oldNew = append(ports, port), append(oldNew, ":"+shown, ":"+port)
	}
	program, secret := buildPrintedProgram(t, "docs/guides/getting-started.md", oldNew...), secure.New()
	startAll := func() (replicas []*process.Process) {
		for _, port := range ports {
			replicas = append(replicas, startPrintedProgram(t, program, secret, port))
		}
		return replicas
	}
	replicas := startAll()
	frozen, token := awaitPoller(t, 0, replicas...)
	awaitProgram(t, "a report is written", func() bool { return len(printedReports(replicas)) > 0 })

	frozen.Freeze()
	_, token = awaitPoller(t, token, replicas...)
	frozen.Thaw()
	awaitProgram(t, "the former holder stops", func() bool { return strings.Contains(frozen.Log(), " stops\n") })

	for _, replica := range replicas {
		replica.Kill()
	}
	restarted := startAll()
	awaitPoller(t, token, restarted...)
	awaitProgram(t, "a report is written after the crash", func() bool { return len(printedReports(restarted)) > 0 })
	for scheduled, n := range printedReports(append(replicas, restarted...)) {
		if n > 1 {
			t.Errorf("the report for %s was written %d times", scheduled, n)
		}
	}
}

// printedReports counts the reports that the replicas have logged for each scheduled time.
func printedReports(replicas []*process.Process) map[string]int {
	reports := map[string]int{}
	for _, replica := range replicas {
		for _, m := range printedReport.FindAllStringSubmatch(replica.Log(), -1) {
			reports[m[1]]++
		}
	}
	return reports
}
