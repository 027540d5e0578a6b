package winthread

import (
	"errors"
	"math"
	"unsafe"

	"golang.org/x/sys/windows"
)

var suspendThread = windows.NewLazySystemDLL("kernel32.dll").NewProc("SuspendThread")

// SuspendAll suspends every thread of the process pid.
func SuspendAll(pid int) error {
	suspended := map[uint32]bool{}
	for before := -1; len(suspended) > before; { // a thread that is still running may start another
		before = len(suspended)
		err := forEachNewThread(pid, suspended, func(thread windows.Handle) error {
			count, _, err := suspendThread.Call(uintptr(thread))
			if uint32(count) != math.MaxUint32 || errors.Is(err, windows.ERROR_ACCESS_DENIED) { // denied if it is exiting
				return nil
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// ResumeAll undoes SuspendAll, or lets a process run that was created suspended.
func ResumeAll(pid int) error {
	return forEachNewThread(pid, map[uint32]bool{}, func(thread windows.Handle) error {
		_, err := windows.ResumeThread(thread)
		return err
	})
}

// forEachNewThread calls f for each thread of the process pid whose ID is not in seen, and adds the ID.
func forEachNewThread(pid int, seen map[uint32]bool, f func(windows.Handle) error) error {
	snapshot, err := windows.CreateToolhelp32Snapshot(windows.TH32CS_SNAPTHREAD, 0)
	if err != nil {
		return err
	}
	defer windows.CloseHandle(snapshot)
	entry := windows.ThreadEntry32{Size: uint32(unsafe.Sizeof(windows.ThreadEntry32{}))}
	for err = windows.Thread32First(snapshot, &entry); err == nil; err = windows.Thread32Next(snapshot, &entry) {
		if int(entry.OwnerProcessID) != pid || seen[entry.ThreadID] {
			continue
		}
		seen[entry.ThreadID] = true
		thread, err := windows.OpenThread(windows.THREAD_SUSPEND_RESUME, false, entry.ThreadID)
		if err == nil {
			err = errors.Join(f(thread), windows.CloseHandle(thread))
		}
		if err != nil && !errors.Is(err, windows.ERROR_INVALID_PARAMETER) { // the ID is invalid if the thread has exited
			return err
		}
	}
	if errors.Is(err, windows.ERROR_NO_MORE_FILES) {
		return nil
	}
	return err
}
