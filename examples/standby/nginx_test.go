//go:build unix

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/manual"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/jobs"
)

// nginxFrame surrounds the guide's configuration. It sets only where nginx keeps its files, and that it is one process.
const nginxFrame = `daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
http {
	access_log off;
	client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
%s
}`

// nginx has no health checks, so it sends requests to a replica until that replica refuses connections.
func TestReplicas_BehindNginx(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: real processes wait for their leases to expire")
	}
	t.Parallel()
	program, err := exec.LookPath("nginx")
	skipIfMissing(t, "nginx", err)
	d := newDeployment(t, "raft")
	d.hasDownload = true
	d.start(d.replicas...)
	d.startNginx(program)

	d.checkDownloadsBreak("an orderly stop", func(holder *replica) { d.stop(holder) })
	d.checkDownloadsBreak("kill -9", func(holder *replica) { holder.Kill() })
	d.runUnderLoad(eventsNamed(t, "a rolling deployment", "a switchover by SIGHUP", "kill -9", "a freeze"))
}

// startNginx puts nginx in front of the replicas, with the configuration that the guide prints.
func (d *deployment) startNginx(program string) {
	d.proxyAddr = loopback.Addr(d.t)
	printed := manual.Read(d.t, "../../docs/guides/loops.md").Section(d.t, "Put nginx in front", 1)[0].With(
		"listen 80", "listen "+d.proxyAddr,
		"10.0.0.7:8080", d.replicas[0].httpAddr, "10.0.0.8:8080", d.replicas[1].httpAddr, "10.0.0.9:8080", d.replicas[2].httpAddr)
	dir := d.t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "config"), fmt.Appendf(nil, nginxFrame, printed.Text), 0o600); err != nil {
		d.t.Fatal(err)
	}
	nginx := process.Start(d.t, exec.Command(program, "-p", dir, "-e", "stderr", "-c", "config"))
	eventually(d.t, "nginx responds", func() bool { return probe(d.proxyAddr, "/alive") || nginx.Exited() })
	if nginx.Exited() {
		d.t.Fatal("nginx has exited at its start")
	}
}

// checkDownloadsBreak begins a download through each replica, and ends the holder. It then starts that replica again.
func (d *deployment) checkDownloadsBreak(name string, end func(holder *replica)) {
	var holder *replica
	var downloads []io.Reader
	eventually(d.t, "the downloads have begun", func() bool {
		holder, downloads = d.awaitActive(d.replicas), nil
		for range d.replicas { // nginx takes the replicas in turn
			resp, err := webClient.Get("http://" + d.proxyAddr + "/download")
			if err != nil {
				return false
			}
			d.t.Cleanup(func() { resp.Body.Close() })
			if resp.StatusCode != http.StatusOK {
				return false
			}
			downloads = append(downloads, resp.Body)
		}
		return probe(holder.httpAddr, "/active") // on a busy machine, the lease can move by itself
	})
	end(holder)
	for _, download := range downloads {
		if n, err := io.Copy(io.Discard, download); err == nil {
			d.t.Errorf("after %s, a download that was cut off at %d bytes looks complete", name, n)
		}
	}
	d.start(holder)
}

// startWithDownload adds a download that never finishes to the example's routes.
func startWithDownload(ctx context.Context, run *jobs.Run) (http.Handler, func(), error) {
	routes, stop, err := startTickets(ctx, run)
	if err != nil {
		return nil, nil, err
	}
	mux := http.NewServeMux()
	mux.Handle("/", routes)
	mux.HandleFunc("GET /download", func(w http.ResponseWriter, req *http.Request) {
		_, _ = w.Write(make([]byte, 64<<10)) // more than nginx keeps back
		_ = http.NewResponseController(w).Flush()
		<-req.Context().Done()
	})
	return mux, stop, nil
}
