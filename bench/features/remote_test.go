package features

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
)

// remoteFeatures are those of programs in other languages.
func remoteFeatures() (features []feature) {
	for _, call := range []string{"Get", "Put"} {
		features = append(features, feature{"json-" + call, "bytes", from(650), []string{viaHTTP}, func(t *target, size int) operation {
			g, data := t.acquire("key"), make([]byte, size)
			t.must(t.store.Put(t.ctx, g, data))
			request := map[string]any{"name": g.Name}
			if call == "Put" {
				request["owner"], request["token"], request["data"] = g.Owner, g.Token, data
			}
			body, err := json.Marshal(request)
			t.must(err)
			return timed(func() { t.post(call, body) })
		}})
	}
	for _, call := range []string{"renew", "run", "once"} {
		features = append(features, feature{"client-" + call, "concurrent calls", from(1), []string{viaPython, viaTypeScript}, func(t *target, size int) operation {
			return timed(t.startCaller(call, size))
		}})
	}
	return features
}

func (t *target) post(call string, body []byte) {
	response, err := http.Post("http://"+t.nodes[0].Addr()+"/raftlease.v1.LeaseService/"+call, "application/json", bytes.NewReader(body))
	t.must(err)
	text, err := io.ReadAll(response.Body)
	t.must(errors.Join(err, response.Body.Close()))
	if response.StatusCode != http.StatusOK {
		t.Fatalf("%s: status %d: %s", call, response.StatusCode, text)
	}
}

// startCaller starts a program of testdata. Each call of round lets it make count calls at once, and waits for them.
func (t *target) startCaller(call string, count int) (round func()) {
	credentials := filepath.Join(t.TempDir(), "client.pem")
	t.must(os.WriteFile(credentials, t.command("secret", "--curl"), 0o600))
	program := []string{"env", "PYTHONPATH=../../clients/python", "python3", "-B", "testdata/caller.py"}
	if t.via == viaTypeScript {
		program = []string{"node", t.buildTypeScriptCaller()}
	}
	cmd := exec.Command(program[0], append(program[1:], call, fmt.Sprint(count), t.nodes[0].Addr(), credentials)...)
	cmd.Stderr = os.Stderr
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	t.must(errors.Join(inErr, outErr, cmd.Start()))
	t.Cleanup(func() { t.must(errors.Join(stdin.Close(), cmd.Wait())) })
	lines := bufio.NewReader(stdout)
	round = func() { t.must(errors.Join(errorOf(fmt.Fprintln(stdin)), errorOf(lines.ReadString('\n')))) }
	round()
	return round
}

// buildTypeScriptCaller builds a copy of the client, once. The program is placed inside that package, and so imports it.
func (t *target) buildTypeScriptCaller() (path string) {
	dir := filepath.Join(sharedDir, "typescript")
	path = filepath.Join(dir, "caller.mjs")
	if _, err := os.Stat(path); err != nil {
		const script = `cp -R ../../clients/typescript "$1" && (cd "$1" && npm install --no-audit && npm run build) && cp testdata/caller.mjs "$1"`
		t.output(exec.Command("sh", "-c", script, "sh", dir))
	}
	return path
}
