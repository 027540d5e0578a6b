// Package burst compares what a fault or a slow network costs the jobs of the working tree with what it costs those of a release.
//
// A burst is many cron jobs that are due in the same second. A trial starts a new service, and applies one fault when some
// of its jobs have been called. It then counts the times that are
//
//   - lost: the function was never called;
//   - repeated: it was called again;
//   - falsely failed: it was called, but no success is recorded.
//
// It also counts failed checkpoints, and measures the mean delay of a start and the longest checkpoint. The test fails if one
// of these is clearly worse than in a release. Whatever the releases do, it fails if anything but a kill loses a time, or if a kill on
// PostgreSQL costs more times than the manual allows.
//
// The replicas are this package's test binary, built against each version. That needs the git history:
//
//	go test ./test/external/rehearsal/burst -v -timeout 1h -burst.releases=$(tail -1 test/compat/releases.txt)
package burst
