package process

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// Self returns a command that runs the test binary with spec, as JSON, in the given environment variable. TestMain must
// pass that variable to RunIfChild. The command shares the test's standard error, so that reports of data races are
// visible.
func Self(t testing.TB, variable string, spec any) *exec.Cmd {
	t.Helper()
	text, err := json.Marshal(spec)
	must(t, err)
	cmd := exec.Command(os.Args[0], "-test.run=^$")
	cmd.Env, cmd.Stderr = append(os.Environ(), variable+"="+string(text)), os.Stderr
	return cmd
}

// RunIfChild calls main and exits if Self has started this process with the given variable. Otherwise it does nothing.
func RunIfChild[Spec any](variable string, main func(Spec) error) {
	text := os.Getenv(variable)
	if text == "" {
		return
	}
	var spec Spec
	err := json.Unmarshal([]byte(text), &spec)
	if err == nil {
		err = main(spec)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "child process with %s: %v\n", variable, err)
		os.Exit(1)
	}
	os.Exit(0)
}
