package browser

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/jobs"
)

const (
	proxyHost    = "ops.example.com"                                              // the browser resolves it to loopback
	passwordHash = "$2b$04$JezoefewpokrV4q6qJSq8OXdiH.a2n8XfMhOpcJl/SCPe6Rc7LR6u" // of "secret"

	// These surround a site's configuration, and keep the proxy in the foreground, on loopback and in its directory.
	nginxFrame = `daemon off; master_process off; pid nginx.pid; events {}
http { access_log off; client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp; %s }`
	caddyFrame = "{\nadmin off\nauto_https off\nocsp_stapling off\ndefault_bind 127.0.0.1\nservers {\nprotocols h1 h2\n}\n}\n%s"
)

// readSetup returns the manual's configuration in the given language.
func readSetup(t *testing.T, language string) string {
	manual, err := os.ReadFile("../../../docs/operations/jobs-page.md")
	check(t, err)
	_, rest, _ := strings.Cut(string(manual), "```"+language+"\n")
	setup, _, found := strings.Cut(rest, "```")
	if !found {
		t.Fatalf("the manual has no block of %s", language)
	}
	return setup
}

// startProxy runs nginx or Caddy in front of the server of pageURL, and returns the proxy's host and port. It changes only
// the ports and the directory of site.
func startProxy(t *testing.T, program, site, pageURL string) string {
	if _, err := exec.LookPath(program); err != nil && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	dir, addr := t.TempDir(), loopback.Addr(t)
	_, port, _ := net.SplitHostPort(addr)
	site = strings.NewReplacer("/etc/ops", dir, "listen 443", "listen "+addr, ":443", ":"+port, "127.0.0.1:7490", strings.Split(pageURL, "/")[2]).Replace(site)
	frame, cmd := nginxFrame, exec.Command(program, "-p", dir, "-e", "stderr", "-c", "config")
	if program == "caddy" {
		frame, cmd = caddyFrame, exec.Command(program, "run", "--adapter", "caddyfile", "--config", "config")
	}
	server := httptest.NewTLSServer(nil) // only for its certificate, which covers proxyHost
	server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	check(t, err)
	for name, data := range map[string][]byte{
		"config":   fmt.Appendf(nil, frame, site),
		"cert.pem": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
		"key.pem":  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		"htpasswd": []byte("admin:{PLAIN}secret\n"),
		"users":    []byte("admin " + passwordHash + "\n"),
	} {
		check(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir}
	p := process.Start(t, cmd)
	eventually(t, program+" listens", func() bool {
		conn, err := net.Dial("tcp", addr)
		return err == nil && conn.Close() == nil
	}, func() { t.Log(p.Log()) })
	return proxyHost + ":" + port
}

// withPolicy adds a site-wide Content-Security-Policy to the page's own.
func withPolicy(policy string) string {
	return fmt.Sprintf(`server { listen 443; add_header Content-Security-Policy %q;
		location / { proxy_pass http://127.0.0.1:7490; proxy_set_header Host $http_host; } }`, policy)
}

func TestJobsPage_BehindAProxy(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser and proxies")
	}
	s := openSQLite(t)
	_, command := s.serveCommand(t, "--allow-actions")
	page := newActingPage(s.Store)
	service := mount(t, page)
	withTokens := mount(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			http.Error(w, "the token is missing", http.StatusForbidden)
			return
		}
		page.ServeHTTP(w, r)
	}))
	const secure, plain, done = "https://admin:secret@%s/jobs/", "http://%s/admin/jobs", "A run is requested."
	strict := withPolicy("default-src 'self'")
	for _, c := range []struct{ name, program, site, upstream, url, want string }{
		{"nginx", "nginx", readSetup(t, "nginx"), command, secure, done},
		{"caddy", "caddy", readSetup(t, "caddyfile"), command, strings.TrimSuffix(secure, "/"), done}, // nginx adds the slash by itself
		{"plain-caddy", "caddy", "http://ops.example.com:443 {\nreverse_proxy 127.0.0.1:7490\n}\n", service, plain, done},
		{"policy", "nginx", strict, service, plain, done},
		{"dropped-port", "nginx", strings.Replace(strict, "$http_host", "$host", 1), service, plain, "pass on Host with its port"},
		{"tokens", "nginx", strict, withTokens, plain, "requires a CSRF token, exempt this path"},
	} {
		t.Run(c.name, func(t *testing.T) {
			// Each case has its own job, because the run of an earlier one would move the buttons.
			startRunner(t, s.Store, pods[0], func(runner *jobs.Runner) { runner.Cron(c.name, "@yearly", succeed) })
			b := openTab(t, fmt.Sprintf(c.url, startProxy(t, c.program, c.site, c.upstream)), 1280, 800)
			b.openJob(c.name)
			b.ask("[data-action=trigger]")
			b.confirm(c.want)
			b.checkTimelineIsDrawn()
			b.checkLayout("proxy")
		})
	}
	t.Run("reasons", func(t *testing.T) {
		b := openTab(t, "http://"+startProxy(t, "nginx", strict, command), 1280, 800)
		b.awaitText("body", `send "Host: localhost"`)
		b.do(chromedp.Navigate(fmt.Sprintf(plain, startProxy(t, "nginx", withPolicy("script-src 'none'"), service))))
		b.awaitText("#why", "must allow scripts from 'self'")
	})
	t.Run("node", func(t *testing.T) {
		_, url := openSingleNode(t)
		b := openTab(t, strings.Replace(url, strings.Split(url, "/")[2], startProxy(t, "nginx", strict, url), 1), 1280, 800)
		b.awaitText("h1", "Healthy")
		b.checkTimelineIsDrawn()
	})
}

// checkTimelineIsDrawn checks that the style sheet and the positions apply, which put the present near the end of the axis.
func (b tab) checkTimelineIsDrawn() {
	b.Helper()
	eventually(b, "the timeline is drawn", func() bool {
		return b.eval(`(e => e?.offsetWidth === 1 && e.offsetLeft > e.parentNode.clientWidth * .9)(document.querySelector('#over .now'))`) == "true"
	})
}
