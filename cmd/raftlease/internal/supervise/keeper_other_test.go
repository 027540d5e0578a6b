//go:build !linux

package supervise

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// roleVariable makes the test binary act as a keeper, as its program, or as the program's worker.
const roleVariable = "SUPERVISE_TEST_ROLE"

func TestMain(m *testing.M) {
	switch os.Getenv(roleVariable) {
	case "keeper":
		runKeeper()
	case "program":
		_ = commandAs("worker").Run()
	case "worker":
		fmt.Println("working")
		time.Sleep(time.Minute)
		fmt.Println("the worker has survived")
	default:
		m.Run()
	}
}

func commandAs(role string) *exec.Cmd {
	self, _ := os.Executable()
	cmd := exec.Command(self)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), roleVariable+"="+role), os.Stdout, os.Stderr
	return cmd
}

// runKeeper starts the program, executes one order from stdin, and prints how the program has ended.
func runKeeper() {
	k, _ := Split(0, nil)
	job, err := k.Start(commandAs("program"))
	if err != nil {
		panic(err)
	}
	var order string
	_, _ = fmt.Scan(&order)
	if order == "crash" {
		err = job.cmd.Process.Kill()
	} else {
		err = job.Signal(os.Kill)
	}
	fmt.Println("failed:", job.Wait(func(error) {}) != 0, err)
	_ = os.Stdout.Close()
	time.Sleep(time.Minute) // on Windows, an exit would hide a surviving worker
}

// tree is a keeper with its descendants. They share one output, which ends when all have closed it.
type tree struct {
	keeper *os.Process
	orders io.Writer
	output io.Reader
}

func startTree(t *testing.T) tree {
	cmd := commandAs("keeper")
	cmd.Stdout, cmd.SysProcAttr = nil, Attributes()
	orders, _ := cmd.StdinPipe()
	pipe, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	limit := time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() })
	t.Cleanup(func() {
		limit.Reset(0)
		_ = cmd.Wait()
	})
	output := bufio.NewReader(pipe)
	if line, err := output.ReadString('\n'); line != "working\n" {
		t.Fatalf("the worker printed %q: %v", line, err)
	}
	return tree{cmd.Process, orders, output}
}

func (tr tree) assertEndsWith(t *testing.T, want string) {
	t.Helper()
	if got, err := io.ReadAll(tr.output); strings.TrimSpace(string(got)) != want {
		t.Errorf("the output ends with %q, %v, want %q", got, err, want)
	}
}

func TestJob_WorkerEndsWithItsProgram(t *testing.T) {
	for _, order := range []string{"stop", "crash"} {
		t.Run(order, func(t *testing.T) {
			tr := startTree(t)
			fmt.Fprintln(tr.orders, order)
			tr.assertEndsWith(t, "failed: true <nil>")
		})
	}
}
