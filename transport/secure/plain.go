package secure

// PlainRefusal is the answer to who does not encrypt.
const PlainRefusal = "This node talks only to those who have its secret, and encrypts: give it to this one, too."

// NotEncrypted is the Reason of a DeniedError for who has proof, and calls a node without any.
const NotEncrypted = "what answers there does not encrypt: it has no secret, or is no raftlease node"

// PlainHTTP2 is PlainRefusal in HTTP/2: an empty SETTINGS frame, and a GOAWAY. That one says
// that no request was looked at, and why, by the code INADEQUATE_SECURITY.
const PlainHTTP2 = "\x00\x00\x00\x04\x00\x00\x00\x00\x00" +
	"\x00\x00" + string(rune(8+len(PlainRefusal))) + "\x07\x00\x00\x00\x00\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x0c" + PlainRefusal
