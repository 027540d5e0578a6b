// Package overload tests overload protection. It sends floods and malformed traffic to three real
// nodes on loopback while holders renew their leases. Under every load no lease may be lost, no
// election may occur, no node may crash, and memory must stay bounded. With -overload.full the loads
// have their full size, and the 99th percentile of renewal latency must stay under 500 ms.
//
// At full size, the holders renew 100 leases with a TTL of 5 s. They connect before the floods begin. The loads are
// malformed Raft messages, oversized and compressed requests, stalled connections, replayed handshakes, HTTP/2 stream
// resets (CVE-2023-44487), endless headers (CVE-2023-45288), and floods of valid calls. One further test kills the
// leader during a flood of handshakes, and requires only that no lease is lost.
//
// Each of these loads has broken that bound, or has come close to it, with one mechanism disabled:
//
//   - Without the idle-time queue, renewals on thousands of connections cause slow renewals and lost leases.
//   - Without priority connections per address, renewals on thousands of connections cause slow renewals.
//   - Without queueing of watch events, watchers that never read cause slow renewals and elections.
//   - Without the accept queue, replayed handshakes while the leader dies cause lost leases, in some runs.
//   - Without the limits on large reads and batches, many callers of List or RenewMany cause slow renewals.
//   - Without the count of HEADERS frames, requests with a forbidden header cause high memory use.
//   - Without the sample of small responses, responses that are never read cause high memory use.
//
// The package has only tests.
package overload
