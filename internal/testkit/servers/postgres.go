package servers

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

const postgresUser = "raftlease"

// Postgres starts a PostgreSQL server, with additional settings of the form "name=value". Its driver is "pgx".
func Postgres(settings ...string) (*Server, error) {
	programs, err := findPostgres("initdb", "postgres", "pg_isready")
	if err != nil {
		return nil, err
	}
	s := &Server{productName: "PostgreSQL", Driver: "pgx", stopSignal: syscall.SIGINT, program: programs[1]}
	return s.launch(func() error {
		s.configurePostgres(s.Dir, settings...)
		if !slices.Contains(sql.Drivers(), s.Driver) { // only the test's child processes connect
			s.ping = func() error { return s.run(programs[2], "-h", s.Dir, "-U", postgresUser, "-d", "postgres") }
		}
		return s.run(programs[0], "-D", s.dataDir(), "-U", postgresUser, "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync")
	})
}

func findPostgres(programs ...string) ([]string, error) {
	return findPrograms("PostgreSQL", "postgresql", "/usr/lib/postgresql/*/bin", programs...)
}

// configurePostgres sets the directory for a PostgreSQL server's data and socket, and its settings.
func (s *Server) configurePostgres(dir string, settings ...string) {
	s.Dir, s.DSN = dir, PostgresAt(dir)
	s.args = []string{"-D", s.dataDir(), "-k", dir, "-c", "listen_addresses=", "-c", "max_connections=200"}
	for _, set := range settings {
		s.args = append(s.args, "-c", set)
	}
}

func (s *Server) dataDir() string { return filepath.Join(s.Dir, "data") }

// PostgresAt returns the DSN of a server that Postgres started with its socket in dir.
func PostgresAt(dir string) string {
	return "host=" + dir + " user=" + postgresUser + " dbname=postgres"
}

// Crash stops a PostgreSQL server and its connections immediately, as if it had been killed. The next start runs
// recovery.
func (s *Server) Crash() error { return s.stopWith(syscall.SIGQUIT) }

// Backup takes a base backup of a PostgreSQL server, and returns a stopped server that uses the backup. If standby is
// true, that server replicates from s once it is started, until StopFollowing is called. The backup is in the directory
// of s, and is removed when s is closed.
func (s *Server) Backup(name string, standby bool) (*Server, error) {
	programs, err := findPostgres("pg_basebackup")
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(s.Dir, name)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, err
	}
	if err := s.chown(dir); err != nil {
		return nil, err
	}
	b := &Server{productName: s.productName, Driver: s.Driver, stopSignal: s.stopSignal, uid: s.uid, gid: s.gid, program: s.program}
	b.configurePostgres(dir)
	b.args = append(b.args, s.args[len(b.args):]...) // copy the additional settings of s
	args := []string{"-D", b.dataDir(), "-h", s.Dir, "-U", postgresUser, "--checkpoint=fast", "--wal-method=stream", "--no-sync"}
	if standby {
		args = append(args, "--write-recovery-conf")
	}
	return b, s.run(programs[0], args...)
}

// StopFollowing cuts a standby off from its primary, and waits until it receives
// nothing more.
func (s *Server) StopFollowing(ctx context.Context) error {
	return s.execAndWait(ctx, "SELECT count(*) = 0 FROM pg_stat_wal_receiver",
		"ALTER SYSTEM SET primary_conninfo = ''", "SELECT pg_reload_conf()")
}

// Promote makes a standby a primary.
func (s *Server) Promote(ctx context.Context) error {
	return s.execAndWait(ctx, "SELECT NOT pg_is_in_recovery()", "SELECT pg_promote(true)")
}

// AwaitStandby waits until a standby of s has replayed everything committed so far.
func (s *Server) AwaitStandby(ctx context.Context) error {
	return s.execAndWait(ctx, "SELECT count(*) > 0 FROM pg_stat_replication WHERE replay_lsn >= pg_current_wal_lsn()")
}

// execAndWait runs statements and waits until a condition holds.
func (s *Server) execAndWait(ctx context.Context, condition string, texts ...string) error {
	db, err := sql.Open(s.Driver, s.DSN)
	if err != nil {
		return err
	}
	defer db.Close()
	for _, text := range texts {
		if _, err := db.ExecContext(ctx, text); err != nil {
			return fmt.Errorf("%s: %w", text, err)
		}
	}
	return pollUntil(ctx, func() (done bool, err error) {
		if err := db.QueryRowContext(ctx, condition).Scan(&done); err != nil {
			return false, fmt.Errorf("%s: %w", condition, err)
		}
		return done, nil
	})
}
