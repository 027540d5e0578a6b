// Package burst compares what a fault costs the jobs of the working tree with what it costs those of a release.
//
// A burst is many cron jobs that are due in the same second. A trial starts a new service, and applies one fault when a third
// of its jobs have been called. It then counts the times that are
//
//   - lost: the function was never called;
//   - repeated: it was called again, although it had returned nil;
//   - falsely failed: it returned nil, but no success is recorded.
//
// The replicas are this package's test binary, built against each version. That needs the git history.
//
//	go test ./test/external/burst -v -timeout 1h -burst.releases=a80d177e,be943853
//	go test ./test/external/burst -v -burst.candidate=a80d177e -burst.releases=be943853 -run TestBurst/postgres/stop
package burst
