//go:build linux

package kubernetes

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

const apiAddress = routerIP + ":6443"

// object is a Kubernetes object, or a part of one, in JSON form.
type object = map[string]any

// controlPlane runs the real Kubernetes daemons, and has an administrator's client for them.
type controlPlane struct {
	programDir, stateDir, logDir string // the directories for the pods' executables, for state and for logs

	ca        []byte
	token     string
	client    *http.Client
	apiServer *exec.Cmd
}

func (c *controlPlane) statePath(name string) string { return filepath.Join(c.stateDir, name) }

func startControlPlane(programs, state, logs string) (*controlPlane, error) {
	c := &controlPlane{programDir: programs, stateDir: state, logDir: logs, token: rand.Text()}
	if err := c.writeCredentials(); err != nil {
		return nil, err
	}
	_, err := c.start("etcd", "--data-dir="+c.statePath("etcd"), "--listen-client-urls=http://127.0.0.1:2379",
		"--advertise-client-urls=http://127.0.0.1:2379", "--listen-peer-urls=http://127.0.0.1:2380")
	if err == nil {
		err = c.startAPIServer()
	}
	if err != nil {
		return nil, err
	}
	common := []string{"--kubeconfig=" + c.statePath("kubeconfig"), "--leader-elect=false", "--secure-port=0", "--kube-api-qps=200", "--kube-api-burst=300"}
	_, scheduler := c.start("kube-scheduler", common...)
	_, manager := c.start("kube-controller-manager", append(common,
		"--root-ca-file="+c.statePath("ca.crt"), "--flex-volume-plugin-dir="+c.statePath("flex"), "--pvclaimbinder-sync-period=5s",
		"--controllers=deployment,replicaset,statefulset,disruption,garbagecollector,namespace,serviceaccount,podgc,"+
			"nodelifecycle,taint-eviction-controller,persistentvolume-binder,pvc-protection,pv-protection",
		// Notice a dead machine after 20 s instead of 50 s. The eviction rates keep one site's dead machines from
		// delaying evictions in another site.
		"--node-monitor-grace-period=20s", "--node-monitor-period=2s",
		"--node-eviction-rate=10", "--secondary-node-eviction-rate=10", "--large-cluster-size-threshold=0")...)
	if err := errors.Join(scheduler, manager); err != nil {
		return nil, err
	}
	return c, c.await("/api/v1/namespaces/default/serviceaccounts/default")
}

func (c *controlPlane) startAPIServer() (err error) {
	c.apiServer, err = c.start("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address="+routerIP, "--advertise-address="+routerIP,
		"--tls-cert-file="+c.statePath("ca.crt"), "--tls-private-key-file="+c.statePath("key.pem"), "--cert-dir="+c.statePath("certs"),
		"--token-auth-file="+c.statePath("tokens.csv"), "--authorization-mode=RBAC", "--service-cluster-ip-range=10.96.0.0/24",
		"--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file="+c.statePath("key.pem"), "--service-account-signing-key-file="+c.statePath("key.pem"),
		"--enable-admission-plugins=PodNodeSelector",      // keeps a site's pods on its machines
		"--feature-gates=PodTopologyLabelsAdmission=true", // the default from Kubernetes 1.35
		"--default-unreachable-toleration-seconds=5")      // the default is 300
	if err != nil {
		return err
	}
	return c.await("/readyz")
}

func (c *controlPlane) killAPIServer() {
	_ = c.apiServer.Process.Kill()
	_ = c.apiServer.Wait() // its error only reports the kill
}

// start starts a daemon, which runs until the lab ends.
func (c *controlPlane) start(program string, args ...string) (*exec.Cmd, error) {
	log, err := os.OpenFile(filepath.Join(c.logDir, program+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.Command(program, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{"GOGC=300"}, log, log
	return cmd, cmd.Start()
}

// await waits until a GET of path succeeds.
func (c *controlPlane) await(path string) error {
	return poll(waitLimit, func() error { return c.call(http.MethodGet, path, nil, nil) })
}

// writeCredentials writes the certificate, the administrator's token and the kubeconfig. One key both serves TLS and
// signs service account tokens.
func (c *controlPlane) writeCredentials() error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().AddDate(1, 0, 0),
		IsCA: true, BasicConstraintsValid: true, IPAddresses: []net.IP{net.ParseIP(routerIP)}}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return err
	}
	private, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return err
	}
	c.ca = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(c.ca)
	c.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}}
	kubeconfig := fmt.Appendf(nil, `apiVersion: v1
kind: Config
current-context: lab
contexts: [{name: lab, context: {cluster: lab, user: lab}}]
clusters: [{name: lab, cluster: {server: "https://%s", certificate-authority: %q}}]
users: [{name: lab, user: {token: %q}}]
`, apiAddress, c.statePath("ca.crt"), c.token)
	return errors.Join(
		os.WriteFile(c.statePath("ca.crt"), c.ca, 0o600),
		os.WriteFile(c.statePath("key.pem"), pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private}), 0o600),
		os.WriteFile(c.statePath("tokens.csv"), []byte(c.token+",admin,1,system:masters\n"), 0o600),
		os.WriteFile(c.statePath("kubeconfig"), kubeconfig, 0o600),
	)
}

// openRequest sends a request as the administrator and returns the body of a successful response.
func (c *controlPlane) openRequest(ctx context.Context, method, path string, in any) (io.ReadCloser, error) {
	var body []byte
	if in != nil {
		var err error
		body, err = json.Marshal(in)
		if err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, "https://"+apiAddress+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode/100 != 2 {
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return nil, fmt.Errorf("%s %s: %s: %.400s", method, path, resp.Status, text)
	}
	return resp.Body, nil
}

// call sends a request as the administrator. If out is not nil, it decodes the response into out.
func (c *controlPlane) call(method, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	body, err := c.openRequest(ctx, method, path, in)
	if err != nil {
		return err
	}
	defer body.Close()
	if out == nil {
		_, err = io.Copy(io.Discard, body)
		return err
	}
	return json.NewDecoder(body).Decode(out)
}

// waitLimit is how long the lab waits for anything. It is generous, so that a busy host fails no test.
const waitLimit = 3 * time.Minute

// poll calls check until it returns nil. If limit passes first, poll returns the last error.
func poll(limit time.Duration, check func() error) error {
	for deadline := time.Now().Add(limit); ; time.Sleep(250 * time.Millisecond) {
		if err := check(); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}
