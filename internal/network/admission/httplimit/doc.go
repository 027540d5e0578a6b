// Package httplimit limits the HTTP calls of a node: their number, the size of their requests, and the
// memory that slow callers can occupy. It also gives the connections of lease holders priority.
//
// A server creates one [Limiter] and installs its Configure, Listener and Interceptors. The handler
// then calls CheckHeader, Begin, ReadBody and End for each request, in that order. A call that a limit
// rejects was not executed. docs/reference/limits.md lists the limits.
package httplimit
