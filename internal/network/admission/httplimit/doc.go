// Package httplimit limits the HTTP calls of a node: their number, the size of their requests, and the
// memory that slow callers can occupy. It also gives the connections of lease holders priority.
//
// A server creates one [Limiter] and installs its Configure, Listener and Interceptors. The handler
// then calls CheckHeader, Begin, ReadBody and End for each request, in that order. A call that a limit
// rejects was not executed. docs/reference/limits.md lists the limits that ordinary callers can reach.
//
// # Slow callers
//
//   - A request body has 10 s to arrive. Incomplete bodies may take 32 MiB in all, and 1,024 of them may belong to
//     urgent calls. Beyond that, the oldest call ends.
//   - A caller has 10 s to read a response. At 32 MiB or 1,024 unread responses in all, the oldest call ends. At 64 MiB
//     or 1,536 responses, its connection is closed.
//   - net/http keeps a goroutine for each unread HTTP/2 response below 4 KiB. At about 16,000 of them, the connection
//     of the oldest is closed.
//   - The same happens at 2,048 HTTP/2 requests that net/http itself rejects, or that have trailers.
package httplimit
