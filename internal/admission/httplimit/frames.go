package rpc

// Of HTTP/2; see RFC 9113, sections 3.4, 4.1 and 6.
const (
	h2Preface   = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	h2FrameHead = 9 // length of the payload (3 bytes), type (1), flags (1), stream (4)
	h2Headers   = 1
)

// frames follows the frames of HTTP/2 through one direction of a connection. The zero value stands before a frame.
type frames struct {
	head    [h2FrameHead]byte
	filled  int // bytes of head
	payload int // bytes up to the next head
}

// scan goes through b up to the end of a head or of a payload, and returns how many bytes that were.
func (f *frames) scan(b []byte) (n int) {
	if f.payload > 0 {
		n = min(f.payload, len(b))
		f.payload -= n
		return n
	}
	n = copy(f.head[f.filled:], b)
	if f.filled += n; f.filled == h2FrameHead {
		f.filled, f.payload = 0, int(f.head[0])<<16|int(f.head[1])<<8|int(f.head[2])
	}
	return n
}

// between reports whether no frame has begun that has not ended.
func (f *frames) between() bool { return f.filled == 0 && f.payload == 0 }

// kind returns the type of the latest frame whose head has come that far.
func (f *frames) kind() byte { return f.head[3] }
