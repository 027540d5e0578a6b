//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package fence

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// lockRetryInterval is the delay between attempts to take the lock. lockFile polls because a blocking flock cannot be
// canceled.
const lockRetryInterval = 2 * time.Millisecond

// lockFile excludes other processes from the marks at path until unlock is called or the process exits. It waits for
// the lock until ctx ends.
func lockFile(ctx context.Context, path string) (unlock func(), err error) {
	f, err := os.OpenFile(path+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	for {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			return func() { f.Close() }, nil
		}
		if !errors.Is(err, syscall.EINTR) && !errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, errors.Join(err, f.Close())
		}
		if !wait.Sleep(ctx, lockRetryInterval) {
			return nil, errors.Join(context.Cause(ctx), f.Close())
		}
	}
}
