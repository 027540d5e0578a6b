//go:build linux

package shareddir

import (
	"errors"
	"fmt"
	"io/fs"
	realos "os"
	"path/filepath"
	"slices"
	"syscall"
)

// os stands for package os in the recipe. It belongs to the holder that is running, so no test here is parallel.
var os *steppedOS

// steppedOS works on real files, and calls step before each system call. It keeps the directories that it has once
// found, as an NFS client does, and as the kernel does within one call. It only records a sync.
type steppedOS struct {
	step     func()
	dirs     map[string]int  // descriptors by path
	unsynced map[string]bool // the files and directories that a power cut could damage
	writing  map[string]bool // the files that are open for writing
}

func newSteppedOS(step func()) *steppedOS {
	return &steppedOS{step: step, dirs: map[string]int{}, unsynced: map[string]bool{}, writing: map[string]bool{}}
}

func (o *steppedOS) closeDirs() {
	for _, fd := range o.dirs {
		syscall.Close(fd)
	}
}

// lookUp returns the directory of path and the name in it. For a missing directory, it returns an invalid descriptor.
func (o *steppedOS) lookUp(path string) (dir int, name string) {
	parent := filepath.Dir(path)
	if _, known := o.dirs[parent]; !known {
		o.step()
		fd, err := syscall.Open(parent, syscall.O_DIRECTORY|syscall.O_CLOEXEC, 0)
		if err != nil {
			return -1, filepath.Base(path)
		}
		o.dirs[parent] = fd
	}
	return o.dirs[parent], filepath.Base(path)
}

func (o *steppedOS) MkdirAll(path string, mode fs.FileMode) error {
	o.step()
	return realos.MkdirAll(path, mode)
}

func (o *steppedOS) ReadFile(path string) ([]byte, error) {
	o.step()
	return realos.ReadFile(path)
}

// ReadDir returns only the entries that exist both at its start and at its end, which is all that POSIX promises.
func (o *steppedOS) ReadDir(path string) ([]fs.DirEntry, error) {
	o.step()
	entries, err := realos.ReadDir(path)
	o.step()
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool { _, err := e.Info(); return err != nil }), err
}

func (o *steppedOS) Create(path string) (*steppedFile, error) {
	dir, name := o.lookUp(path)
	o.step()
	fd, err := syscall.Openat(dir, name, syscall.O_RDWR|syscall.O_CREAT|syscall.O_TRUNC|syscall.O_CLOEXEC, 0o666)
	if err != nil {
		return nil, err
	}
	o.writing[path] = true
	return &steppedFile{o, realos.NewFile(uintptr(fd), path)}, nil
}

func (o *steppedOS) Open(path string) (*steppedFile, error) {
	o.step()
	f, err := realos.Open(path)
	return &steppedFile{o, f}, err
}

// Rename refuses a file whose data may not have reached the storage.
func (o *steppedOS) Rename(from, to string) error {
	if o.unsynced[from] || o.writing[from] {
		return fmt.Errorf("%s is renamed before it is synced and closed", from)
	}
	fromDir, fromName := o.lookUp(from)
	toDir, toName := o.lookUp(to)
	o.step()
	o.unsynced[filepath.Dir(to)] = true
	return syscall.Renameat(fromDir, fromName, toDir, toName)
}

func (o *steppedOS) Remove(path string) error {
	o.step()
	return realos.Remove(path)
}

func (o *steppedOS) RemoveAll(path string) error {
	o.step()
	entries, _ := realos.ReadDir(path) // the last call reports any failure
	for _, e := range entries {
		_ = o.Remove(filepath.Join(path, e.Name()))
	}
	if err := o.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

type steppedFile struct {
	os   *steppedOS
	file *realos.File
}

func (f *steppedFile) Write(data []byte) (int, error) {
	f.os.step()
	f.os.unsynced[f.file.Name()] = true
	return f.file.Write(data)
}

func (f *steppedFile) Sync() error {
	delete(f.os.unsynced, f.file.Name())
	return nil
}

func (f *steppedFile) Close() error {
	delete(f.os.writing, f.file.Name())
	return f.file.Close()
}
