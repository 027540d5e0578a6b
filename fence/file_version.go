package fence

import (
	"fmt"
	"os"
	"runtime"
)

// fileVersion identifies the content that a File has read or written last, so that a check need not read it again.
//
// Every writer replaces the file by a rename, so new content has a new inode. A file system reuses the number of a deleted
// inode at once, and its clock may not tick between two writes. A fileVersion therefore keeps its file open, which reserves
// the number. The size and the time reveal an editor that writes in place.
//
// The zero value matches no version.
type fileVersion struct {
	file *os.File // the garbage collector closes that of an unused File
	info os.FileInfo
}

// openVersion returns the present version of the file at path. The caller must hold the file lock.
func openVersion(path string) (fileVersion, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // opening a pipe would block
		return fileVersion{}, fmt.Errorf("%s is a directory, a device or a pipe, want a regular file", path)
	}
	if runtime.GOOS == "windows" { // there, an open file cannot be replaced
		return fileVersion{}, nil
	}
	file, err := os.Open(path) // unlike Stat, this makes NFS ask its server
	if err != nil {
		return fileVersion{}, err
	}
	v := fileVersion{file: file}
	if v.info, err = file.Stat(); err != nil {
		v.close()
		return fileVersion{}, err
	}
	return v, nil
}

func (v fileVersion) equal(other fileVersion) bool {
	return os.SameFile(v.info, other.info) && v.info.Size() == other.info.Size() && v.info.ModTime().Equal(other.info.ModTime())
}

func (v fileVersion) close() {
	if v.file != nil {
		_ = v.file.Close() // nothing was written
	}
}
