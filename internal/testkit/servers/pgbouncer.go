package servers

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// PgBouncer starts a pooler in transaction mode in front of a server that Postgres started. It
// shares at most poolSize server connections among its clients. Its DSN tells pgx not to use
// named prepared statements; PostgresAt(Dir) is the DSN without that setting.
func PgBouncer(postgres *Server, poolSize int) (*Server, error) {
	programs, err := findPrograms("PgBouncer", "pgbouncer", "/usr/sbin", "pgbouncer")
	if err != nil {
		return nil, err
	}
	s := &Server{productName: "PgBouncer", Driver: "pgx", stopSignal: syscall.SIGINT, program: programs[0]}
	return s.launch(func() error {
		s.DSN = PostgresAt(s.Dir) + " default_query_exec_mode=exec"
		s.args = []string{filepath.Join(s.Dir, "pgbouncer.ini")}
		return os.WriteFile(s.args[0], fmt.Appendf(nil, `[databases]
postgres = host=%s user=%s
[pgbouncer]
unix_socket_dir = %s
listen_port = 5432
auth_type = any
pool_mode = transaction
default_pool_size = %d
max_client_conn = 500
server_login_retry = 1
log_connections = 0
log_disconnections = 0
`, postgres.Dir, postgresUser, s.Dir, poolSize), 0o644)
	})
}
