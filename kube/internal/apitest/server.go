// Package apitest is a fake Kubernetes API server for the tests of package kube. It has HTTPS, tokens that are
// bound to pods, RBAC permissions, versioned objects and fault injection.
//
// It implements the responses that kube relies on, with the error messages of Kubernetes. It does not validate
// objects.
package apitest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"maps"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Namespace is the namespace of all objects, and ServiceAccount the service account of every pod.
const Namespace, ServiceAccount = "shop", "orders"

// Object is an API object as decoded JSON.
type Object = map[string]any

// Server is an API server. It is safe for concurrent use.
type Server struct {
	http        *httptest.Server
	connections atomic.Int64

	mu              sync.Mutex // guards everything below
	version         int        // resourceVersion of the latest change
	objects         map[objectKey]Object
	cache           map[objectKey]Object // what requests with resourceVersion=0 see
	permissions     map[Permission]bool  // nil allows everything
	usedPermissions map[Permission]bool
	tokenRotation   int // tokens of earlier rotations are rejected
	fault           func(r *http.Request) Fault
}

type objectKey struct{ resource, name string }

// Permission is one action that an RBAC rule allows. A non-empty Name limits it to one object, as resourceNames does.
type Permission struct{ Group, Resource, Verb, Name string }

// allows reports whether the service account has a permission. s.mu must be held.
func (s *Server) allows(r Permission) bool {
	return s.permissions == nil || s.permissions[r] || s.permissions[Permission{r.Group, r.Resource, r.Verb, ""}]
}

// Connections returns the number of TCP connections accepted so far.
func (s *Server) Connections() int { return int(s.connections.Load()) }

// New starts a server that stops at the end of the test.
func New(t testing.TB) *Server {
	t.Helper()
	s := &Server{objects: map[objectKey]Object{}, usedPermissions: map[Permission]bool{}}
	s.http = httptest.NewUnstartedServer(s)
	// Virtual-time tests make a handshake per request, and this curve costs least under the race detector.
	s.http.TLS = &tls.Config{Certificates: []tls.Certificate{newCertificate(t)}, CurvePreferences: []tls.CurveID{tls.CurveP256}}
	s.http.Config.ErrorLog = log.New(io.Discard, "", 0) // clients often disconnect during a request
	s.http.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			s.connections.Add(1)
		}
	}
	s.http.StartTLS()
	t.Cleanup(s.http.Close)
	return s
}

// newCertificate returns a self-signed certificate with a key that is cheap to use.
func newCertificate(t testing.TB) tls.Certificate {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IsCA: true,
		BasicConstraintsValid: true, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}
}

// Getenv returns the environment that Kubernetes gives to a container.
func (s *Server) Getenv(name string) string {
	host, port, _ := net.SplitHostPort(s.http.Listener.Addr().String())
	return map[string]string{"KUBERNETES_SERVICE_HOST": host, "KUBERNETES_SERVICE_PORT": port}[name]
}

// Put creates or replaces an object of a resource such as "pods", as another client would. It assigns a UID if the
// object has none.
func (s *Server) Put(resource string, o Object) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.put(resource, o)
}

func (s *Server) put(resource string, o Object) {
	s.version++
	m := maps.Clone(metadataOf(o))
	if m["uid"] == nil {
		m["uid"] = fmt.Sprintf("00000000-0000-4000-8000-%012d", s.version)
	}
	m["namespace"], m["resourceVersion"] = Namespace, fmt.Sprint(s.version)
	o = maps.Clone(o)
	o["metadata"] = m
	s.objects[objectKey{resource, m["name"].(string)}] = o
}

// Get returns an object, or nil if it does not exist.
func (s *Server) Get(resource, name string) Object {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.objects[objectKey{resource, name}]
}

// Delete removes an object immediately, as if it had no finalizers.
func (s *Server) Delete(resource, name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.version++
	delete(s.objects, objectKey{resource, name})
}

// FreezeCache takes a snapshot of the current objects. Later requests that allow a cached response are served from that
// snapshot.
func (s *Server) FreezeCache() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cache = maps.Clone(s.objects)
}

// Allow gives the service account exactly these permissions.
func (s *Server) Allow(permissions ...Permission) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.permissions = map[Permission]bool{}
	for _, r := range permissions {
		s.permissions[r] = true
	}
}

// UsedPermissions returns the permissions that requests have needed so far.
func (s *Server) UsedPermissions() map[Permission]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.usedPermissions)
}

// WriteCredentials writes the credentials of a pod as the kubelet mounts them, and returns their directory. The
// token is bound to the pod if that exists.
func (s *Server) WriteCredentials(t testing.TB, pod string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	s.WriteToken(t, dir, pod)
	for name, content := range map[string][]byte{
		"ca.crt":    pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.http.Certificate().Raw}),
		"namespace": []byte(Namespace),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// WriteToken replaces the token in dir with a valid one.
func (s *Server) WriteToken(t testing.TB, dir, pod string) {
	t.Helper()
	claims := Object{"namespace": Namespace, "serviceaccount": Object{"name": ServiceAccount}}
	if o := s.Get("pods", pod); o != nil {
		claims["pod"] = Object{"name": pod, "uid": metadataOf(o)["uid"]}
	}
	s.mu.Lock()
	payload, err := json.Marshal(Object{"kubernetes.io": claims, "rotation": s.tokenRotation})
	s.mu.Unlock()
	if err == nil {
		token := "e30." + base64.RawURLEncoding.EncodeToString(payload) + ".c2ln\n"
		err = os.WriteFile(filepath.Join(dir, "token"), []byte(token), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// RotateTokens invalidates all tokens that were written so far.
func (s *Server) RotateTokens() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tokenRotation++
}

func metadataOf(o Object) Object {
	m, _ := o["metadata"].(Object)
	return m
}
