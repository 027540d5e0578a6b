package process

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"
)

// Dialog is a process whose standard output the test reads line by line.
type Dialog struct {
	*Process
	stdout *os.File
	lines  *bufio.Reader
}

// StartDialog starts cmd, as Start does.
func StartDialog(t testing.TB, cmd *exec.Cmd) *Dialog {
	t.Helper()
	stdout, childEnd, err := os.Pipe() // cmd.StdoutPipe would lose the unread lines when the process exits
	must(t, err)
	t.Cleanup(func() { stdout.Close() })
	defer childEnd.Close()
	cmd.Stdout = childEnd
	return &Dialog{Start(t, cmd), stdout, bufio.NewReader(stdout)}
}

// ReadLine waits up to a minute for the next line. It never ends the test, so another goroutine may call it.
func (d *Dialog) ReadLine() ([]byte, error) {
	_ = d.stdout.SetReadDeadline(time.Now().Add(hangLimit)) // pipes have no deadlines on Windows
	line, err := d.lines.ReadBytes('\n')
	if err != nil {
		return nil, fmt.Errorf("read a line from %v: %w", d.cmd, err)
	}
	return line, nil
}

// Call writes request as a line, and decodes the next line of output, which must be JSON, into response.
func (d *Dialog) Call(request []byte, response any) error {
	if _, err := fmt.Fprintf(d.Stdin, "%s\n", request); err != nil {
		return err
	}
	line, err := d.ReadLine()
	if err != nil {
		return err
	}
	return json.Unmarshal(line, response)
}
