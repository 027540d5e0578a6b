package access

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"sync/atomic"
)

const maxFile = 1 << 20

// File is a file with rules. What is in it counts from the next Look but one on, so that one
// that is being written is not taken by halves. A file with a mistake changes nothing. Rules and
// Fault are safe for concurrent use.
type File struct {
	path   string
	rules  atomic.Pointer[Rules]
	fault  atomic.Pointer[error]
	last   string // what the last Look found,
	judged string // and what was looked at more closely
}

// Open reads the rules that are in force first, at once and once. An error says what is wrong with
// them.
func Open(path string) (*File, error) {
	f := &File{path: path}
	text, err := read(path)
	f.last = fmt.Sprint(text, err)
	f.judge(text, err)
	return f, f.Fault()
}

// Rules returns those in force.
func (f *File) Rules() *Rules { return f.rules.Load() }

// Fault returns why what is in the file is not in force; nil when it is.
func (f *File) Fault() error { return *f.fault.Load() }

// Look reads the file, and reports whether Rules or Fault are others now.
func (f *File) Look() (news bool) {
	text, err := read(f.path)
	found := fmt.Sprint(text, err)
	settled := found == f.last
	f.last = found
	if !settled || found == f.judged {
		return false
	}
	f.judge(text, err)
	return true
}

// judge takes over what was read, if there is no mistake in it.
func (f *File) judge(text string, err error) {
	f.judged = f.last
	if err == nil {
		var rules *Rules
		if rules, err = Parse(text); err == nil {
			f.rules.Store(rules)
		} else {
			err = fmt.Errorf("%s: %w", f.path, err)
		}
	}
	f.fault.Store(&err)
}

// read returns the text of a file that not every user of the machine can change.
func read(path string) (string, error) {
	s, err := os.Stat(path)
	if err != nil {
		return "", err
	}
	if !s.Mode().IsRegular() { // to open a pipe can take for ever
		return "", fmt.Errorf("%s is not a regular file, so the rules cannot be reloaded from it", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	if mode := s.Mode().Perm(); mode&0o002 != 0 && runtime.GOOS != "windows" {
		return "", fmt.Errorf("%s is writable by all users (mode %04o): run chmod o-w on it", path, mode)
	}
	text, err := io.ReadAll(io.LimitReader(file, maxFile+1))
	if len(text) > maxFile {
		err = fmt.Errorf("%s is longer than %d bytes", path, maxFile)
	}
	return string(text), err
}
