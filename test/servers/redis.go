package servers

import (
	"path/filepath"
	"syscall"
)

// Redis starts a Redis server, with more arguments such as "--appendonly", "yes". It is not
// for sql.Open: its DSN is the path of its socket.
func Redis(args ...string) (*Server, error) {
	programs, err := find("Redis", "redis-server", "/usr/bin", "redis-server", "redis-cli")
	if err != nil {
		return nil, err
	}
	s := &Server{product: "Redis", Driver: "redis", stopSignal: syscall.SIGTERM, program: programs[0]}
	return s.launch(func() error {
		s.DSN = filepath.Join(s.Dir, "socket")
		s.args = append([]string{"--port", "0", "--unixsocket", s.DSN, "--dir", s.Dir}, args...)
		s.ping = func() error { return s.run(programs[1], "-e", "-s", s.DSN, "ping") }
		return nil
	})
}
