package clients

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/loopback"
)

// checkRecipesUnderGunicorn runs the recipes of the Python README in an application of gunicorn. dir contains recipe.py.
func checkRecipesUnderGunicorn(t *testing.T, c *cluster, python, dir string) {
	recipes := pythonRecipes(t, python, dir)
	configs := map[string]string{
		"loop":        strings.ReplaceAll(codeBlock(t, readFile(t, pythonReadme), "worker_exit"), "from app ", "from recipe "),
		"APScheduler": "",
	}
	all := map[string]func(t *testing.T){}
	for name, config := range configs {
		for _, flags := range []string{"", " --preload"} {
			all[name+flags] = func(t *testing.T) {
				r, addr, file := recipes[name], loopback.Addr(t), filepath.Join(t.TempDir(), "config.py")
				if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
					t.Fatal(err)
				}
				r.command = append([]string{python, "-m", "gunicorn", "--config", file, "--bind", addr, "recipe"}, strings.Fields(flags)...)
				checkServerExit(newService(t, c, r), addr)
			}
		}
	}
	runConcurrently(t, all)
}

// checkServerExit sends SIGTERM during a request and a step that outlasts it. Both must finish, and the lease must be
// released.
func checkServerExit(s *service, addr string) {
	s.setSlow(true)
	server := s.start(s.newProxy())
	server.awaitLog("Listening at")
	s.awaitSlowWork(server.work)

	conn, err := net.Dial("tcp", addr)
	if err != nil {
		s.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "POST / HTTP/1.0\r\nContent-Length: 4\r\n\r\n")
	server.awaitLog("request began")

	releases := server.proxy.releases.Load()
	server.Signal(syscall.SIGTERM)
	server.proxy.awaitRenewals(2)
	fmt.Fprint(conn, "paid")
	_ = conn.SetDeadline(time.Now().Add(time.Minute)) // the read reports a broken connection
	if response, err := io.ReadAll(conn); !strings.HasSuffix(string(response), "\r\n\r\npaid") {
		s.Errorf("the request in progress got %q, %v", response, err)
	}

	server.proxy.awaitRenewals(2)
	s.setSlow(false)
	server.wantOrderlyExit()
	server.proxy.awaitRelease(releases)
}
