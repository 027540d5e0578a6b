// Package errno compares errors with POSIX error numbers, on every supported system.
package errno

import (
	"errors"
	"runtime"
	"slices"
	"syscall"
)

// windowsCodes lists the system error codes that Windows returns for each condition. Package syscall defines the POSIX
// names there too, but most with values that Windows never returns.
var windowsCodes = map[syscall.Errno][]syscall.Errno{
	syscall.EADDRINUSE: {10048, 10013}, // WSAEADDRINUSE; WSAEACCES, for a port that is bound exclusively or reserved
	syscall.ENOSPC:     {112, 39},      // ERROR_DISK_FULL, ERROR_HANDLE_DISK_FULL
	syscall.ENOTDIR:    {267},          // ERROR_DIRECTORY
	syscall.EROFS:      {19},           // ERROR_WRITE_PROTECT
}

// Is reports whether err matches posix, or on Windows a code with the same meaning.
func Is(err error, posix syscall.Errno) bool {
	code, _ := errors.AsType[syscall.Errno](err)
	return errors.Is(err, posix) || (runtime.GOOS == "windows" && slices.Contains(windowsCodes[posix], code))
}
