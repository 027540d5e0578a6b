package secure

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestSecrets_Roles(t *testing.T) {
	member := fixedSecret(1)
	for role, text := range map[Role]string{
		Member: member, Operator: secretFor(t, Operator, member), Client: secretFor(t, Client, member),
	} {
		t.Run(role.String(), func(t *testing.T) {
			m := handshake(t, callerCredentials(t, text), nodeCredentials(t, member))
			m.checkConnected(t, role)
			state := m.node.ConnectionState()
			// Forward secrecy: recorded traffic stays confidential if the secret leaks later.
			if state.Version != tls.VersionTLS13 || state.CurveID != tls.X25519MLKEM768 || state.DidResume {
				t.Errorf("got version %x, key exchange %v, resumed %v", state.Version, state.CurveID, state.DidResume)
			}
		})
	}
}

// rogueNode is a server that presents a certificate of its own choice.
type rogueNode struct {
	Credentials
	cert tls.Certificate
}

func (r rogueNode) Accept(conn net.Conn) (*Conn, error) {
	cfg := baseTLSConfig()
	cfg.Certificates, cfg.ClientAuth = []tls.Certificate{r.cert}, tls.RequestClientCert
	c := tls.Server(conn, cfg)
	err := c.Handshake()
	if len(c.ConnectionState().PeerCertificates) > 0 {
		err = errors.New("the caller has shown its certificate")
	}
	return &Conn{Conn: c, raw: conn}, err
}

// A server without the nodes' key receives neither a request nor the caller's certificate.
func TestConnect_ManInTheMiddle(t *testing.T) {
	member := fixedSecret(1)
	s, err := parseSecret(member)
	if err != nil {
		t.Fatal(err)
	}
	own, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	name := newKeySet(s).sniLabel + domainSuffix
	stolen := newKeySet(s).serverConfig.Certificates[0]
	stolen.PrivateKey = own
	for what, shown := range map[string]tls.Certificate{
		"with a key of its own":                  selfSign(own, "node", name),
		"with a certificate that it saw":         stolen,
		"with the secret of a client":            selfSign(s.deriveFor(Client, "").callerKey(), "node", name),
		"with the secret of an operator":         selfSign(s.deriveFor(Operator, "").callerKey(), "node", name),
		"with another key of the nodes' secret":  selfSign(s.callerKey(), "node", name),
		"with the seed of a client as a node's":  selfSign(s.deriveFor(Client, "").nodeKey(), "node", name),
		"with the secret of another cluster":     newKeySet(secret{role: Member}).serverConfig.Certificates[0],
		"with the certificate of a known client": newKeySet(s.deriveFor(Client, "")).callerCert,
	} {
		t.Run(what, func(t *testing.T) {
			for _, text := range []string{member, secretFor(t, Client, member), secretFor(t, Operator, member)} {
				m := handshake(t, callerCredentials(t, text), rogueNode{cert: shown})
				if m.callerErr == nil {
					t.Error("the caller accepted it as a node")
				}
				if m.nodeErr == nil || strings.Contains(m.nodeErr.Error(), "has shown") {
					t.Errorf("it got %v", m.nodeErr)
				}
			}
		})
	}
}

func TestSecrets_AnotherSecret(t *testing.T) {
	t.Parallel()
	member := fixedSecret(1)
	for what, text := range map[string]string{"member": fixedSecret(2), "client": secretFor(t, Client, fixedSecret(2))} {
		t.Run(what, func(t *testing.T) {
			m := handshake(t, callerCredentials(t, text), nodeCredentials(t, member))
			m.checkDenied(t)
			if !errors.Is(m.nodeErr, errUnknownSecret) {
				t.Errorf("the node got %v", m.nodeErr)
			}
		})
	}
}

func TestConnect_PlaintextServer(t *testing.T) {
	m := handshake(t, callerCredentials(t, fixedSecret(1)), plaintextServer("HTTP/1.1 400 Bad Request\r\n\r\n"))
	m.checkDenied(t)
	if !strings.Contains(m.callerErr.Error(), "does not encrypt") {
		t.Errorf("got %v", m.callerErr)
	}
}

// plaintextServer is a server that responds without TLS.
type plaintextServer string

func (p plaintextServer) Connect(context.Context, net.Conn) (*Conn, error) { panic("not called") }
func (p plaintextServer) Accept(conn net.Conn) (*Conn, error) {
	_, err := conn.Write([]byte(p))
	return nil, errors.Join(err, errors.New("plain text"))
}

// A caller that does not name a known secret receives no key to test guesses against, and costs the node no
// cryptographic work.
func TestAccept_HidesCertificateFromUnknownCallers(t *testing.T) {
	member := nodeCredentials(t, fixedSecret(1))
	for what, name := range map[string]string{"another name": "0123456789abcdef.raftlease", "none": "", "the domain": "raftlease"} {
		t.Run(what, func(t *testing.T) {
			dialed, accepted := tcpPair(t)
			go func() {
				_, _ = member.Accept(accepted)
				accepted.Close()
			}()
			shown := false
			c := tls.Client(dialed, &tls.Config{InsecureSkipVerify: true, ServerName: name, VerifyConnection: func(tls.ConnectionState) error {
				shown = true
				return nil
			}})
			if err := c.Handshake(); err == nil || shown {
				t.Errorf("got %v, and the certificate: %v", err, shown)
			}
		})
	}
}

// Any observer can read the server name in a ClientHello, so it does not authenticate the caller.
func TestAccept_ReplayedServerNameDoesNotAuthenticate(t *testing.T) {
	dialed, accepted := tcpPair(t)
	member := nodeCredentials(t, fixedSecret(1))
	name := member.keys[0].sniLabel + domainSuffix
	clientErr := make(chan error, 1)
	go func() {
		clientErr <- tls.Client(dialed, &tls.Config{InsecureSkipVerify: true, ServerName: name}).Handshake()
	}()
	c, err := member.Accept(accepted)
	if err := errors.Join(err, <-clientErr); err != nil {
		t.Fatal(err)
	}
	if p := c.Peer(); p.Role != Stranger {
		t.Errorf("it is %s", p.Role.Noun())
	}
}

// standardClientConfig returns the configuration of an ordinary TLS client that trusts the nodes' certificate, as
// "raftlease secret --curl" sets up.
func standardClientConfig(t testing.TB, text string) *tls.Config {
	t.Helper()
	s, err := parseSecret(text)
	if err != nil {
		t.Fatal(err)
	}
	k := newKeySet(s)
	roots := x509.NewCertPool()
	roots.AddCert(k.serverConfig.Certificates[0].Leaf)
	return &tls.Config{RootCAs: roots, ServerName: k.sniLabel + domainSuffix, NextProtos: []string{"h2"}}
}

func TestAccept_StandardClients(t *testing.T) {
	member := fixedSecret(1)
	accept := func(t *testing.T, cfg *tls.Config) (client *tls.Conn, served *Conn, err error) {
		t.Helper()
		dialed, accepted := tcpPair(t)
		var both sync.WaitGroup
		both.Go(func() {
			served, err = nodeCredentials(t, member).Accept(accepted)
			if err != nil {
				accepted.Close()
			}
		})
		client = tls.Client(dialed, cfg)
		if e := client.Handshake(); e != nil {
			t.Logf("client: %v", e)
		}
		both.Wait()
		return client, served, err
	}
	t.Run("are unauthenticated without a certificate", func(t *testing.T) {
		c, n, err := accept(t, standardClientConfig(t, member))
		if err != nil {
			t.Fatal(err)
		}
		if n.Peer().Role != Stranger || n.Peer().Doubt == "" || c.ConnectionState().NegotiatedProtocol != "h2" {
			t.Errorf("got %+v, protocol %q", n.Peer(), c.ConnectionState().NegotiatedProtocol)
		}
	})
	t.Run("are clients with a client's certificate", func(t *testing.T) {
		cfg := standardClientConfig(t, member)
		s, err := parseSecret(secretFor(t, Client, member))
		if err != nil {
			t.Fatal(err)
		}
		cfg.Certificates = []tls.Certificate{newKeySet(s).callerCert}
		if _, n, err := accept(t, cfg); err != nil || n.Peer().Role != Client {
			t.Errorf("got %+v, %v", n, err)
		}
	})
	t.Run("are refused with TLS 1.2", func(t *testing.T) {
		cfg := standardClientConfig(t, member)
		cfg.MaxVersion = tls.VersionTLS12
		if _, _, err := accept(t, cfg); err == nil {
			t.Error("the handshake succeeded")
		}
	})
	t.Run("get no ticket to resume with", func(t *testing.T) {
		cfg := standardClientConfig(t, member)
		cache := &ticketCounter{}
		cfg.ClientSessionCache = cache
		c, n, err := accept(t, cfg)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := n.Write([]byte("x")); err != nil { // the server would send any ticket before this byte
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, make([]byte, 1)); err != nil || cache.ticketsReceived > 0 {
			t.Errorf("got %d tickets, %v", cache.ticketsReceived, err)
		}
	})
	t.Run("are refused with a handshake that is too long", func(t *testing.T) {
		cfg := standardClientConfig(t, member)
		cfg.NextProtos = nil
		for range 200 {
			cfg.NextProtos = append(cfg.NextProtos, strings.Repeat("x", 200))
		}
		if _, _, err := accept(t, cfg); !errors.Is(err, errHandshakeSize) {
			t.Errorf("got %v", err)
		}
	})
}

// ticketCounter counts the session tickets that a client receives.
type ticketCounter struct{ ticketsReceived int }

func (*ticketCounter) Get(string) (*tls.ClientSessionState, bool) { return nil, false }
func (c *ticketCounter) Put(_ string, s *tls.ClientSessionState)  { c.ticketsReceived++ }

// recordingConn records what is written to a connection.
type recordingConn struct {
	net.Conn
	sent []byte
}

func (r *recordingConn) Write(b []byte) (int, error) {
	r.sent = append(r.sent, b...)
	return r.Conn.Write(b)
}

func TestAccept_Replay(t *testing.T) {
	member := nodeCredentials(t, fixedSecret(1))
	dialed, accepted := tcpPair(t)
	record := &recordingConn{Conn: dialed}
	m := handshakeOver(t, callerCredentials(t, fixedSecret(1)), member, record, accepted)
	m.checkConnected(t, Member)

	dialed, accepted = tcpPair(t)
	go func() {
		_, _ = dialed.Write(record.sent)
		_, _ = io.Copy(io.Discard, dialed)
	}()
	if c, err := member.Accept(accepted); err == nil {
		t.Errorf("a replayed connection is accepted, from a %v", c.Peer().Role)
	}
}

// In a synctest bubble it is the year 2000, long before the certificates become valid.
func TestConnect_ClocksDoNotMatter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialed, accepted := net.Pipe()
		defer dialed.Close()
		defer accepted.Close()
		from, to := callerCredentials(t, fixedSecret(1)), nodeCredentials(t, fixedSecret(1))
		if begin := to.keys[0].serverConfig.Certificates[0].Leaf.NotBefore; !time.Now().Before(begin) {
			t.Fatalf("it is %v, and certificates begin at %v", time.Now(), begin)
		}
		m := handshakeOver(t, from, to, dialed, accepted)
		if m.callerErr != nil || m.nodeErr != nil || m.node.Peer().Role != Member {
			t.Errorf("caller: %v; node: %v", m.callerErr, m.nodeErr)
		}
	})
}

// Close must not wait for a peer that reads nothing.
func TestConn_CloseDoesNotBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialed, accepted := net.Pipe()
		m := handshakeOver(t, callerCredentials(t, fixedSecret(1)), nodeCredentials(t, fixedSecret(1)), dialed, accepted)
		if m.callerErr != nil || m.nodeErr != nil {
			t.Fatal(m.callerErr, m.nodeErr)
		}
		began := time.Now()
		m.node.Close()
		m.caller.Close()
		if d := time.Since(began); d > 0 {
			t.Errorf("it took %v", d)
		}
	})
}

func TestSecrets_AcceptsFormattingVariants(t *testing.T) {
	a, b := fixedSecret(1), fixedSecret(2)
	for _, text := range []string{
		`"` + a + `"` + "\r\n", "\ufeff" + a, b + "," + a, "'" + b + " " + a + "'", "# orders\r\n" + b + "\r\n" + a + " # old\r\n",
	} {
		handshake(t, callerCredentials(t, a), nodeCredentials(t, text)).checkConnected(t, Member)
	}
}
