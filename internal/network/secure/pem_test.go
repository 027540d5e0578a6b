package secure

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// writeClientPEM writes the result of PEM for a client of the nodes with the secret fixedSecret(1).
func writeClientPEM(t testing.TB) (name, path string) {
	t.Helper()
	name, pem, err := PEM(Peer{Role: Client}, fixedSecret(1))
	if err != nil {
		t.Fatal(err)
	}
	path = filepath.Join(t.TempDir(), "client.pem")
	if err := os.WriteFile(path, pem, 0o600); err != nil {
		t.Fatal(err)
	}
	return name, path
}

// startRoleEchoServer serves HTTP on the connections that c accepts, and responds with the caller's role.
func startRoleEchoServer(t testing.TB, c Credentials) (addr string) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	type caller struct{}
	server := http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, PeerOf(r.Context().Value(caller{}).(net.Conn)).Role)
		}),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, caller{}, c) },
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(tlsListener{ln, c})
	}()
	t.Cleanup(func() {
		server.Close()
		<-done
	})
	return ln.Addr().String()
}

// tlsListener is a listener whose connections have completed the handshake.
type tlsListener struct {
	net.Listener
	credentials Credentials
}

func (l tlsListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if c, err := l.credentials.Accept(conn); err == nil {
			return c, nil
		}
		conn.Close()
	}
}

func TestPEM_Curl(t *testing.T) {
	curl, err := exec.LookPath("curl")
	if err != nil {
		t.Skip("there is no curl")
	}
	if version, _ := exec.Command(curl, "--version").Output(); strings.Contains(string(version), " Schannel") {
		t.Skip("Windows' own curl uses Schannel, which cannot load a client certificate from a PEM file")
	}
	name, path := writeClientPEM(t)
	call := func(addr string) (string, error) {
		out, err := exec.Command(curl, "--silent", "--show-error", "--http1.1", "--cacert", path, "--cert", path,
			"--connect-to", "::"+addr, "https://"+name+"/").CombinedOutput()
		return string(out), err
	}
	if out, err := call(startRoleEchoServer(t, nodeCredentials(t, fixedSecret(1)))); err != nil || out != "client" {
		t.Errorf("curl is a %q, %v", out, err)
	}
	// A server that has the client's PEM file cannot impersonate a node, whatever certificate it signs with that key.
	for what, shown := range forgedCertificates(t, name) {
		if out, err := call(startRoleEchoServer(t, rogueNode{cert: shown})); err == nil {
			t.Errorf("%s: curl accepts it as the node: %s", what, out)
		} else if !strings.Contains(out, "certificate") {
			t.Errorf("%s: %s", what, out)
		}
	}
}

// forgedCertificates returns certificates that the owner of a client secret can present.
func forgedCertificates(t testing.TB, name string) map[string]tls.Certificate {
	t.Helper()
	s, err := parseSecret(secretFor(t, Client, fixedSecret(1)))
	if err != nil {
		t.Fatal(err)
	}
	own := newKeySet(s).callerCert
	forged := selfSign(s.callerKey(), "client", name)
	issued := forged
	issued.Certificate = append(issued.Certificate[:1:1], own.Certificate...)
	return map[string]tls.Certificate{"its own": own, "with the nodes' name": forged, "issued by its own": issued}
}

func TestPEM_OtherClientsInGo(t *testing.T) {
	name, path := writeClientPEM(t)
	pem, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(pem, pem)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	for what, shown := range forgedCertificates(t, name) {
		dialed, accepted := tcpPair(t)
		go func() { _, _ = rogueNode{cert: shown}.Accept(accepted) }()
		if err := tls.Client(dialed, &tls.Config{RootCAs: roots, ServerName: name, Certificates: []tls.Certificate{pair}}).Handshake(); err == nil {
			t.Errorf("%s: accepted as the node", what)
		}
	}
}
