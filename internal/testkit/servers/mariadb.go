package servers

import (
	"database/sql"
	"path/filepath"
	"syscall"
)

// MariaDBName is the name of the one database of a MariaDB or MySQL server.
const MariaDBName = "raftlease"

// MariaDB starts a MariaDB server with one database. Its driver is go-sql-driver's,
// "mysql".
func MariaDB() (*Server, error) {
	programs, err := findPrograms("MariaDB", "mariadb-server-core mariadb-client-core", "/usr/*bin", "mariadb-install-db", "mariadbd")
	if err != nil {
		return nil, err
	}
	s := &Server{productName: "MariaDB", Driver: "mysql", stopSignal: syscall.SIGTERM, program: programs[1]}
	return s.launchWithDatabase(func() error {
		data := filepath.Join(s.Dir, "data")
		s.args = []string{"--no-defaults", "--datadir=" + data, "--tmpdir=" + s.Dir,
			"--socket=" + filepath.Join(s.Dir, "socket"), "--pid-file=" + filepath.Join(s.Dir, "pid"), "--skip-networking",
			"--max-connections=400", "--innodb-flush-log-at-trx-commit=0"}
		return s.run(programs[0], "--no-defaults", "--datadir="+data, "--tmpdir="+s.Dir,
			"--auth-root-authentication-method=normal", "--skip-test-db")
	})
}

// launchWithDatabase calls launch for a MariaDB or MySQL server, and then creates the database.
func (s *Server) launchWithDatabase(prepare func() error) (*Server, error) {
	_, err := s.launch(func() error {
		s.DSN = s.mariaDBDSN("")
		return prepare()
	})
	if err != nil {
		return nil, err
	}
	if err := s.createDatabase(); err != nil {
		s.Close()
		return nil, err
	}
	s.DSN = s.mariaDBDSN(MariaDBName)
	return s, nil
}

func (s *Server) createDatabase() error {
	db, err := sql.Open(s.Driver, s.DSN)
	if err != nil {
		return err
	}
	defer db.Close()
	_, err = db.Exec("CREATE DATABASE " + MariaDBName)
	return err
}

func (s *Server) mariaDBDSN(schema string) string {
	return "root@unix(" + filepath.Join(s.Dir, "socket") + ")/" + schema + "?collation=utf8mb4_general_ci"
}
