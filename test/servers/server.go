// Package servers starts private database servers for tests, from the programs
// that are installed: in temporary directories, without rights, and reachable
// over Unix sockets in those directories and nothing else. It imports no driver;
// a test that uses it does.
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

// patience bounds the wait for a server that starts.
const patience = time.Minute

// Server is a private database server. It is for one goroutine at a time.
type Server struct {
	// Driver and DSN are for sql.Open.
	Driver, DSN string
	// Dir has the server's socket, and all that it wrote.
	Dir string

	product    string
	stopSignal syscall.Signal // a stop in good order that waits for no client
	uid, gid   int            // whom it runs as; negative for this process's user
	program    string
	args       []string
	ping       func() error // nil for a server that is asked through Driver
	cmd        *exec.Cmd    // nil while it does not run
	log        bytes.Buffer
}

// launch makes a directory for s, prepares it and starts the server.
func (s *Server) launch(prepare func() error) (*Server, error) {
	// A short path in a place that every user may enter, because it has a socket.
	dir, err := os.MkdirTemp("", "raftlease-"+s.Driver)
	if err != nil {
		return nil, err
	}
	s.Dir = dir
	if s.uid, s.gid, err = unprivileged(); err == nil {
		err = s.own(dir)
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

// run runs a program to its end.
func (s *Server) run(program string, args ...string) error {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.SysProcAttr = s.Dir, s.child()
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", filepath.Base(program), err, out)
	}
	return nil
}

// Start starts a server that does not run, and waits until it answers.
func (s *Server) Start() error {
	s.cmd = exec.Command(s.program, s.args...)
	s.cmd.Dir, s.cmd.SysProcAttr = s.Dir, s.child()
	s.cmd.Stdout, s.cmd.Stderr = &s.log, &s.log
	if err := s.cmd.Start(); err != nil {
		s.cmd = nil
		return fmt.Errorf("start %s: %w", s.product, err)
	}
	return s.answers()
}

// answers waits until the server answers.
func (s *Server) answers() error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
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
	if e := until(ctx, func() (bool, error) { err = ping(); return err == nil, nil }); e != nil {
		return fmt.Errorf("%s does not answer: %w\n%s", s.product, err, s.log.String())
	}
	return nil
}

// until asks again and again until done, or ctx ends.
func until(ctx context.Context, ask func() (done bool, err error)) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if done, err := ask(); done || err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Stop ends the server in good order, with all connections, and keeps its files.
// It does nothing when the server does not run.
func (s *Server) Stop() error { return s.end(s.stopSignal) }

func (s *Server) end(how syscall.Signal) error {
	if s.cmd == nil {
		return nil
	}
	err := s.cmd.Process.Signal(how)
	if e := s.cmd.Wait(); how == s.stopSignal {
		err = errors.Join(err, e)
	}
	s.cmd = nil
	if err != nil {
		return fmt.Errorf("stop %s: %w\n%s", s.product, err, s.log.String())
	}
	return nil
}

// Close stops the server and removes all that it wrote.
func (s *Server) Close() error {
	if err := s.Stop(); err != nil {
		return err
	}
	return os.RemoveAll(s.Dir)
}

// unprivileged returns a user that servers agree to run as, when this is root.
func unprivileged() (uid, gid int, err error) {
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

// own gives a directory to the user that the server runs as.
func (s *Server) own(dir string) error {
	if s.uid < 0 {
		return nil
	}
	return os.Chown(dir, s.uid, s.gid)
}

func (s *Server) child() *syscall.SysProcAttr { return childOf(s.uid, s.gid, s.stopSignal) }

// find returns the paths of programs. Debian keeps some out of PATH, in the
// folders of a pattern.
func find(product, packages, folders string, programs ...string) ([]string, error) {
	var found []string
	for _, program := range programs {
		path, err := exec.LookPath(program)
		if err != nil {
			paths, _ := filepath.Glob(filepath.Join(folders, program))
			if len(paths) == 0 {
				return nil, fmt.Errorf("%s is %w (Debian: apt-get install %s)", product, ErrNotInstalled, packages)
			}
			path = slices.Max(paths)
		}
		found = append(found, path)
	}
	return found, nil
}
