package secure

// PlainRefusal is the message that a node with credentials sends to a caller that does not use TLS. It
// is plumbing, and part of the wire format: clients compare [PlainHTTP2] byte for byte.
const PlainRefusal = "This node talks only to those who have its secret, and encrypts: give it to this one, too."

// NotEncrypted is the [DeniedError.Reason] when a process with credentials dials a server that does not
// use TLS. It is plumbing.
const NotEncrypted = "what answers there does not encrypt: it has no secret, or is no raftlease node"

// PlainHTTP2 is [PlainRefusal] encoded for HTTP/2: an empty SETTINGS frame, and a GOAWAY frame with the
// code INADEQUATE_SECURITY which says that no request was processed. It is plumbing.
const PlainHTTP2 = "\x00\x00\x00\x04\x00\x00\x00\x00\x00" +
	"\x00\x00" + string(rune(8+len(PlainRefusal))) + "\x07\x00\x00\x00\x00\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x0c" + PlainRefusal
