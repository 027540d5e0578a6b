package clients

import (
	"bufio"
	"bytes"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/lease"
)

const (
	vectorsFile   = "../../../clients/vectors.json"
	typescriptDir = "../../../clients/typescript"
)

var eventually = poll.Every(50*time.Millisecond, time.Minute)

// cluster is three processes that can be killed and frozen.
type cluster struct {
	testing.TB
	nodes      *process.Cluster
	secretFile string // path of the nodes' secret file; empty in a cluster without one
	pemFile    string // path of the clients' credentials
	killed     string // ID of the member that killLeader has ended
}

func startCluster(t testing.TB, secret bool) *cluster {
	t.Helper()
	return startClusterOf(t, process.Build(t), secret)
}

// startClusterOf is startCluster for a command that is already built.
func startClusterOf(t testing.TB, program string, secret bool) *cluster {
	t.Helper()
	c := &cluster{TB: t, nodes: process.NewCluster(t, program, "a", "b", "c")}
	if secret {
		c.secretFile, c.pemFile = filepath.Join(c.nodes.Dir, "secret"), filepath.Join(c.nodes.Dir, "client.pem")
		c.writeFile(c.secretFile, c.output(c.nodes.Command("secret")))
	}
	c.nodes.Env = []string{"RAFTLEASE_SECRET_FILE=" + c.secretFile}
	for id := range c.nodes.Addrs {
		c.nodes.Start(id)
	}
	return c
}

// output runs cmd and returns its stdout. It ends the test if cmd fails.
func (c *cluster) output(cmd *exec.Cmd) string {
	c.Helper()
	out, err := cmd.Output()
	if err != nil {
		c.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// credentials returns the PEM file and the server name that a client needs, or empty strings without a secret.
func (c *cluster) credentials() []string {
	c.Helper()
	if c.secretFile == "" {
		return []string{"", ""}
	}
	var derived struct{ Name, PEM string }
	if err := json.Unmarshal([]byte(c.output(c.nodes.Command("secret", "--curl", "-o", "json"))), &derived); err != nil {
		c.Fatal(err)
	}
	c.writeFile(c.pemFile, derived.PEM)
	return []string{c.pemFile, derived.Name}
}

// writeFile replaces a file atomically.
func (c *cluster) writeFile(path, text string) {
	c.Helper()
	if err := errors.Join(os.WriteFile(path+".new", []byte(text), 0o600), os.Rename(path+".new", path)); err != nil {
		c.Fatal(err)
	}
}

// rotateSecret replaces the secret in the three documented steps. It then writes the new server name to the file
// c.pemFile + ".rotated".
func (c *cluster) rotateSecret() {
	c.Helper()
	if c.secretFile == "" {
		return
	}
	old, err := os.ReadFile(c.secretFile)
	if err != nil {
		c.Fatal(err)
	}
	next := c.output(c.nodes.Command("secret"))
	c.writeFile(c.secretFile, next+string(old))
	c.awaitSecret(next, true)
	name := c.credentials()[1]
	c.writeFile(c.secretFile, next)
	c.awaitSecret(string(old), false)
	c.writeFile(c.pemFile+".rotated", name)
}

// awaitSecret waits until every running member accepts secret or, if accepted is false, until every one rejects it.
func (c *cluster) awaitSecret(secret string, accepted bool) {
	c.Helper()
	for id, addr := range c.nodes.Addrs {
		if id == c.killed {
			continue
		}
		poll.Every(200*time.Millisecond, time.Minute)(c, "member "+id+" has reloaded its secret", func() bool {
			probe := exec.Command(c.nodes.Program, "ls", "--stale", "--addr", addr)
			probe.Env = append(os.Environ(), "RAFTLEASE_SECRET="+secret)
			return (probe.Run() == nil) == accepted
		})
	}
}

// awaitHealthy waits until all three members are up.
func (c *cluster) awaitHealthy() {
	c.Helper()
	eventually(c, "all members are up", func() bool {
		out, _ := c.nodes.Command("cluster", "health", "--addr", strings.Join(c.nodes.AddrList(), ",")).Output()
		return bytes.Contains(out, []byte("3 of 3 voters are up"))
	})
}

// killLeader waits until there is a leader, and kills it.
func (c *cluster) killLeader() {
	c.Helper()
	var status struct{ LeaderID string }
	eventually(c, "a member leads", func() bool {
		out, _ := c.nodes.Command("cluster", "status", "-o", "json", "--addr", strings.Join(c.nodes.AddrList(), ",")).Output()
		return json.Unmarshal(out, &status) == nil && status.LeaderID != ""
	})
	c.killed = status.LeaderID
	c.nodes.Kill(c.killed)
}

// testVectorFile is the content of vectorsFile. lease/leasetest/vectors_test.go writes it, and explains its fields.
type testVectorFile struct {
	Defaults struct {
		Holders        []struct{ TTL, WantTTL, WantMargin millis }
		MinTTL, MaxTTL millis
		Renewal        struct{ TTL, After, WantWithin millis }
	}
	Cases []json.RawMessage
}

// millis is a duration in the JSON of a vector or a client's program.
type millis float64

func (m millis) duration() time.Duration { return time.Duration(m * millis(time.Millisecond)) }

func readVectors(t *testing.T) (vectors testVectorFile) {
	t.Helper()
	if err := json.Unmarshal([]byte(readFile(t, vectorsFile)), &vectors); err != nil {
		t.Fatal(err)
	}
	return vectors
}

// testVectors runs a client's program on the test vectors. It kills the leader after the first vector has
// passed. At the program's request it rotates the secret, and later freezes the remaining members.
func testVectors(t *testing.T, program ...string) {
	t.Run("without expiry", func(t *testing.T) { testVectorsWithoutExpiry(t, program) })
	for name, secret := range map[string]bool{"in plain text": false, "with a secret": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, secret)
			args := slices.Concat(program[1:], []string{vectorsFile}, c.credentials(), c.nodes.AddrList())
			cmd := exec.CommandContext(t.Context(), program[0], args...)
			cmd.Stderr = os.Stderr
			out, err := cmd.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			passed, lost := 0, []string{}
			for lines := bufio.NewScanner(out); lines.Scan(); {
				switch what, rest, _ := strings.Cut(lines.Text(), " "); what {
				case "passed":
					passed++
					if passed == 1 {
						c.killLeader()
					}
				case "lost":
					lost = append(lost, rest)
				case "rotate":
					c.rotateSecret()
				case "freeze":
					for id, node := range c.nodes.Nodes {
						if id != c.killed {
							node.Freeze()
						}
					}
				}
			}
			if err := cmd.Wait(); err != nil {
				t.Errorf("the program: %v", err)
			}
			if want := len(readVectors(t).Cases); passed != want || want < 20 {
				t.Errorf("%d of %d vectors passed", passed, want)
			}
			// G4: the client detects the second loss without a response from the cluster.
			if got := strings.Join(lost, ", "); got != "released, expired" {
				t.Errorf("lost because %q", got)
			}
		})
	}
}

// testVectorsWithoutExpiry runs a client's program on the vectors in which no lease expires. Its result depends neither
// on real time nor on elections, so the CI group main runs it.
func testVectorsWithoutExpiry(t *testing.T, program []string) {
	vectors := slices.DeleteFunc(readVectors(t).Cases, func(v json.RawMessage) bool { return bytes.Contains(v, []byte(`"after":`)) })
	text, err := json.Marshal(map[string]any{"cases": vectors})
	text = bytes.ReplaceAll(text, []byte(`"ttl":3000,`), []byte(`"ttl":50000,`)) // still the shortest TTL
	path := filepath.Join(t.TempDir(), "vectors.json")
	if err = errors.Join(err, os.WriteFile(path, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	node := nodetest.OpenOne(t, lease.Limits{})
	cmd := exec.CommandContext(t.Context(), program[0], slices.Concat(program[1:], []string{path, "", "", node.Addr()})...)
	cmd.Env = append(os.Environ(), "ONLY_VECTORS=1")
	out, err := cmd.CombinedOutput()
	if passed := strings.Count(string(out), "passed "); err != nil || passed != len(vectors) || passed < 20 {
		t.Errorf("%d of %d vectors passed (%v):\n%s", passed, len(vectors), err, out)
	}
}

// testHolder runs the commands that test a client without a cluster.
func testHolder(t *testing.T, commands ...[]string) {
	t.Run("with faulty members and jobs", func(t *testing.T) {
		for _, command := range commands {
			runProgram(t, ".", command...)
		}
	})
}

// writeCertificate returns the path of a PEM file with a self-signed certificate for 127.0.0.1 and its key.
func writeCertificate(t *testing.T) string {
	t.Helper()
	server := httptest.NewTLSServer(nil)
	server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	path := filepath.Join(t.TempDir(), "server.pem")
	if err = errors.Join(err, os.WriteFile(path, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestPython(t *testing.T) {
	t.Parallel()
	python := requirePython(t, "ssl")
	testHolder(t, []string{python, "holder.py"})
	testVectors(t, python, "vectors.py")
}

// TestTypeScript compiles and runs the TypeScript test programs. The compiler also checks that the client implements
// the three-method interface that the test program declares.
func TestTypeScript(t *testing.T) {
	t.Parallel()
	requireNode(t)
	dist := t.TempDir()
	for _, args := range [][]string{
		{"npm", "--prefix", typescriptDir, "install", "--prefer-offline", "--no-package-lock", "--ignore-scripts", "--no-audit", "--no-fund"},
		{"node", typescriptDir + "/node_modules/typescript/bin/tsc", "--outDir", dist, "--rootDir", "../../..", "--module", "nodenext",
			"--target", "es2025", "--strict", "--skipLibCheck",
			"--typeRoots", typescriptDir + "/node_modules/@types", "--types", "node", "vectors.mts", "holder.mts", "transport.mts"},
	} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%q: %v\n%s", args, err, out)
		}
	}
	if err := os.WriteFile(filepath.Join(dist, "package.json"), []byte(`{"type": "module"}`), 0o644); err != nil {
		t.Fatal(err)
	}
	programs := filepath.Join(dist, "test/external/clients")
	testHolder(t, []string{"node", filepath.Join(programs, "holder.mjs")},
		[]string{"node", filepath.Join(programs, "transport.mjs"), writeCertificate(t)})
	testVectors(t, "node", filepath.Join(programs, "vectors.mjs"))
}
