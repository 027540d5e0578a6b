package servers

import (
	"path/filepath"
	"syscall"
)

// Redis starts a Redis server, with additional arguments such as "--appendonly", "yes". Its DSN is the path of its
// socket, and does not work with sql.Open.
func Redis(args ...string) (*Server, error) {
	programs, err := findPrograms("Redis", "redis-server", "/usr/bin", "redis-server", "redis-cli")
	if err != nil {
		return nil, err
	}
	s := &Server{productName: "Redis", Driver: "redis", stopSignal: syscall.SIGTERM, program: programs[0]}
	return s.launch(func() error {
		s.DSN = filepath.Join(s.Dir, "socket")
		s.args = append([]string{"--port", "0", "--unixsocket", s.DSN, "--dir", s.Dir}, args...)
		s.ping = func() error { return s.run(programs[1], "-e", "-s", s.DSN, "ping") }
		return nil
	})
}
