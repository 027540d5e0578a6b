// Package servers starts private database servers for tests from the installed programs. Each server runs unprivileged
// in a temporary directory, and listens only on a Unix socket in that directory. The package imports no SQL driver, so
// the test must import the driver that it needs.
package servers

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// ErrNotInstalled means that the machine lacks a server's programs.
var ErrNotInstalled = errors.New("not installed")

// startTimeout bounds the wait for a server to start.
const startTimeout = time.Minute

// Server is a private database server. It is not safe for concurrent use.
type Server struct {
	// Driver and DSN are for sql.Open.
	Driver, DSN string
	// Dir holds the server's socket and all its files.
	Dir string

	productName string
	stopSignal  syscall.Signal // requests a clean shutdown that does not wait for clients
	uid, gid    int            // the server's user; negative for this process's user
	program     string
	args        []string
	ping        func() error // checks that the server responds; if nil, the SQL driver's ping is used
	cmd         *exec.Cmd    // nil while the server is stopped
	log         bytes.Buffer
}

// launch creates a directory for s, calls prepare and starts the server.
func (s *Server) launch(prepare func() error) (*Server, error) {
	// The directory holds a socket, so its path must be short and accessible to the server's user.
	dir, err := os.MkdirTemp("", "raftlease-"+s.Driver)
	if err != nil {
		return nil, err
	}
	s.Dir = dir
	s.uid, s.gid, err = unprivilegedUser()
	if err == nil {
		err = s.chown(dir)
	}
	if err == nil {
		err = prepare()
	}
	if err == nil {
		err = s.Start()
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// run runs a program as the server's user and waits for it.
func (s *Server) run(program string, args ...string) error {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.SysProcAttr = s.Dir, s.processAttributes()
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", filepath.Base(program), err, out)
	}
	return nil
}

// Start starts a stopped server with its usual arguments and then these, and waits until it responds.
func (s *Server) Start(args ...string) error {
	s.cmd = exec.Command(s.program, slices.Concat(s.args, args)...)
	s.cmd.Dir, s.cmd.SysProcAttr = s.Dir, s.processAttributes()
	s.cmd.Stdout, s.cmd.Stderr = &s.log, &s.log
	if err := s.cmd.Start(); err != nil {
		s.cmd = nil
		return fmt.Errorf("start %s: %w", s.productName, err)
	}
	return s.awaitReady()
}

// awaitReady waits until the server responds.
func (s *Server) awaitReady() error {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	ping := s.ping
	if ping == nil {
		db, err := sql.Open(s.Driver, s.DSN)
		if err != nil {
			return err
		}
		defer db.Close()
		ping = func() error { return db.PingContext(ctx) }
	}
	var err error
	responds := func() (bool, error) {
		err = ping()
		return err == nil, nil
	}
	if pollUntil(ctx, responds) != nil {
		return fmt.Errorf("%s does not answer: %w\n%s", s.productName, err, s.log.String())
	}
	return nil
}

// pollUntil calls check until it reports done or fails, or until ctx ends.
func pollUntil(ctx context.Context, check func() (done bool, err error)) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if done, err := check(); done || err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Stop shuts the server down cleanly, closes its connections and keeps its files. It does nothing if the server is
// stopped.
func (s *Server) Stop() error { return s.stopWith(s.stopSignal) }

func (s *Server) stopWith(signal syscall.Signal) error {
	if s.cmd == nil {
		return nil
	}
	err := s.cmd.Process.Signal(signal)
	if e := s.cmd.Wait(); signal == s.stopSignal {
		err = errors.Join(err, e)
	}
	s.cmd = nil
	if err != nil {
		return fmt.Errorf("stop %s: %w\n%s", s.productName, err, s.log.String())
	}
	return nil
}

// Close stops the server and removes its files.
func (s *Server) Close() error {
	if err := s.Stop(); err != nil {
		return err
	}
	return os.RemoveAll(s.Dir)
}

// unprivilegedUser returns the IDs of the user nobody if this process is root, because database servers refuse to run
// as root. Otherwise it returns -1 for both IDs.
func unprivilegedUser() (uid, gid int, err error) {
	if os.Geteuid() != 0 {
		return -1, -1, nil
	}
	u, err := user.Lookup("nobody")
	if err != nil {
		return 0, 0, err
	}
	uid, err = strconv.Atoi(u.Uid)
	if err != nil {
		return 0, 0, err
	}
	gid, err = strconv.Atoi(u.Gid)
	return uid, gid, err
}

// chown makes the server's user the file owner of dir.
func (s *Server) chown(dir string) error {
	if s.uid < 0 {
		return nil
	}
	return os.Chown(dir, s.uid, s.gid)
}

func (s *Server) processAttributes() *syscall.SysProcAttr {
	return childAttributes(s.uid, s.gid, s.stopSignal)
}

// findPrograms returns the paths of programs. It searches PATH, and then the directories that match pattern, because
// Debian installs some programs outside PATH. product and packages are used in the error for a missing program.
func findPrograms(product, packages, pattern string, programs ...string) ([]string, error) {
	var found []string
	for _, program := range programs {
		path, err := exec.LookPath(program)
		if err != nil {
			paths, _ := filepath.Glob(filepath.Join(pattern, program))
			if len(paths) == 0 {
				return nil, fmt.Errorf("%s is %w (Debian: apt-get install %s)", product, ErrNotInstalled, packages)
			}
			path = slices.Max(paths)
		}
		found = append(found, path)
	}
	return found, nil
}
