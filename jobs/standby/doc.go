// Package standby runs an HTTP server that must run only once, such as one that keeps its state in
// memory, as several replicas. The replicas compete for the lease of a loop. The holder is active: it
// runs the application. The others are standbys: they forward their requests to the holder, and one of
// them takes over when it stops or fails. A load balancer can therefore send any request to any replica.
//
//	replica := standby.New(store, start, standby.Config{
//		Name:   "chat/server",
//		Runner: jobs.Config{URL: "http://10.0.0.7:8080"}, // this replica's address
//	})
//	return replica.Run(ctx)
//
// The function start is a [StartFunc], which returns the application's handler. That handler gets all
// requests, unless [Config.Local] has a route for them. The [guide] has a whole program, a configuration
// for nginx and a checklist.
//
// # What a client sees
//
// While no replica is active, a request waits for up to [Config.MaxWait]. A replica sends a request again
// only if it was certainly not executed. These responses come from the package:
//
//   - 503: the request was not executed, and the client can send it again. No replica became active in
//     time, this replica could not reach the active one, or [Config.MaxWaiting] requests were already
//     waiting. If the holder is unreachable, the log says "cannot forward a request", with the cause.
//   - 502, or a broken connection: the request may have been executed. The holder failed or was
//     interrupted after the request was sent to it.
//   - 413: the body is larger than [Config.MaxBody].
//   - 400: the body is incomplete, or did not arrive within the server's ReadTimeout.
//
// An interrupted response ends with an error, so that it does not look complete. Over HTTP/1.0, that
// is a reset of the connection. Over HTTP/2, it is a reset of the stream, and the connection is closed
// only if its client has stopped reading, because other requests share it.
//
// Waiting requests reach a new holder in a burst, and in no particular order. They can arrive before
// the clients of streams have reconnected. If the application cannot handle that, turn the wait off.
//
// # When the holder changes
//
// A holder that stops or steps down takes these steps:
//
//  1. It ends the context of the StartFunc, and passes no further request to the handler.
//  2. It gives the requests, streams and WebSockets in progress [Config.Grace] to finish.
//  3. It ends the contexts of the remaining requests, aborts their responses, and closes the connections
//     that handlers have hijacked.
//  4. It waits for the handlers, calls the application's stop function, and releases the lease.
//
// A holder that cannot renew its lease keeps serving until only [jobs.Config.Margin] is left, which is
// 1.5 s by default. It then skips step 2. The handlers and the stop function must return within that
// margin, or they overlap the next holder.
//
// A holder that freezes cannot take these steps. It continues its requests when it wakes, although its
// successor is already active. So fence the application's writes, as [jobs.Run.Checkpoint] and package
// [github.com/raftlease/raftlease/fence] do, and respond only after they have succeeded. The standbys
// end the requests that they have forwarded to a frozen holder about one grace period after its lease
// has expired.
//
// # Forwarding
//
// Each replica looks up the holder with [jobs.HolderURL] five times per second, so a request makes no
// call to the store. Each forwarded request opens its own HTTP/1.1 connection, because the outcome of a
// request is unknown if a reused connection breaks.
//
// In a forwarded request, RemoteAddr is the address of a standby, which has appended the sender's address
// to X-Forwarded-For. If a request reaches the holder directly, that header has one entry less. The
// replicas do not authenticate each other. They mark a forwarded request with the header
// Standby-Forwarded, which grants nothing, and which the application does not see.
//
// A standby that cannot reach the store keeps forwarding to the last holder that it knows. That is safe,
// because a former holder refuses requests. The standby cannot tell whether that holder is frozen, so
// about once per TTL it gives its forwarded requests and streams the grace period, and then ends them.
//
// # Limits
//
//   - If a handler ignores its context, no replica serves until that handler returns, because the holder
//     keeps its lease meanwhile. The log names the method and the path of such a request.
//   - gRPC and large uploads do not pass, because a replica reads each body into memory before it
//     executes or forwards the request.
//   - A stream that has reached a frozen holder directly stays open and silent, so its client needs a
//     heartbeat.
//   - A sender that closes its connection without waiting for the response can lose its request.
//   - If a handler hijacks the connection of an HTTP/1.0 request and closes it before it returns, the
//     client gets a reset, even after a complete response. WebSockets use HTTP/1.1, and are not affected.
//
// [guide]: https://github.com/raftlease/raftlease/blob/main/docs/guides/loops.md#forwarding-a-request-to-the-holder
package standby
