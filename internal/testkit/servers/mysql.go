package servers

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// MySQL starts Oracle's MySQL server with one database, MariaDBName. Debian has no package of
// it; conda-forge's is mysql-server. Its driver is go-sql-driver's, "mysql".
func MySQL() (*Server, error) {
	program, err := findMySQL()
	if err != nil {
		return nil, err
	}
	s := &Server{productName: "MySQL", Driver: "mysql", stopSignal: syscall.SIGTERM, program: program}
	return s.launchWithDatabase(func() error {
		common := []string{"--no-defaults", "--datadir=" + s.dataDir(), "--tmpdir=" + s.Dir, "--innodb-flush-log-at-trx-commit=0",
			"--innodb-flush-method=nosync", "--innodb-doublewrite=OFF", "--performance-schema=OFF"}
		s.args = append(common, "--socket="+filepath.Join(s.Dir, "socket"), "--pid-file="+filepath.Join(s.Dir, "pid"),
			"--skip-networking", "--mysqlx=OFF", "--max-connections=400", "--sync-binlog=0")
		return s.run(program, append(common[:len(common):len(common)], "--initialize-insecure")...)
	})
}

// findMySQL searches PATH for a mysqld that is not MariaDB's, which has the same name.
func findMySQL() (string, error) {
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		program := filepath.Join(dir, "mysqld")
		if version, err := exec.Command(program, "--version").Output(); err == nil && !bytes.Contains(version, []byte("MariaDB")) {
			return program, nil
		}
	}
	return "", fmt.Errorf("MySQL is %w (micromamba create -p DIR -c conda-forge mysql-server, then add DIR/bin to PATH)", ErrNotInstalled)
}
