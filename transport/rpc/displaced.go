package rpc

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"net"
	"sync"
	"time"

	"connectrpc.com/connect"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// displacedTimeout is how long a displaced caller has to take the reason.
const displacedTimeout = 100 * time.Millisecond

// displaceable is a connection that tells its caller why the limit of connections closes it (G8). It follows
// what net/http writes, so that the reason is never taken for part of an answer. Where an answer is
// under way it says nothing, and neither on a link or on HTTP/1.1 between calls, where nobody would read it.
//
// Calls may have begun, or may yet begin from what was read. So the reason leaves their outcome open (G6).
type displaceable struct {
	net.Conn

	mu       sync.Mutex // held during a write
	protocol int        // 1 or 2 from the first write on
	answered bool       // HTTP/1.1: an answer to the latest request has begun; HTTP/2: a GOAWAY was written
	frames   frames     // HTTP/2
}

// Write implements net.Conn.
func (c *displaceable) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := c.Conn.Write(b)
	if c.protocol == 0 && n > 0 {
		if c.protocol = 2; b[0] == 'H' { // a status line; else the length of SETTINGS
			c.protocol = 1
		}
	}
	if c.protocol == 1 {
		c.answered = c.answered || string(b) != "HTTP/1.1 100 Continue\r\n\r\n"
	}
	for b = b[:n]; c.protocol == 2 && len(b) > 0; {
		b = b[c.frames.scan(b):]
		c.answered = c.answered || c.frames.kind() == h2GoAway
	}
	return n, err
}

// asked notes a request over HTTP/1.1. Nothing happens for nil.
func (c *displaceable) asked() {
	if c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.answered = false
	}
}

// displace says that there may be only so many connections, and closes c.
func (c *displaceable) displace(most int) {
	if !c.mu.TryLock() {
		return
	}
	defer c.mu.Unlock()
	defer c.Conn.Close() // before net/http writes again
	defer time.AfterFunc(displacedTimeout, func() { c.Conn.Close() }).Stop()
	why := fmt.Sprintf("too many connections: this member has %d of clients, which is the most, and closed this one as the quietest "+
		"of the address that has most; repeat the call, and keep fewer connections open", most)
	switch { // an error of writing means that the caller is gone
	case c.answered:
	case c.protocol != 2:
		_, _ = c.Conn.Write(unknownOutcome(why))
	case c.frames.between():
		_, _ = c.Conn.Write(goAway(why))
	}
}

// goAway returns a GOAWAY frame by which any stream may have been carried out.
func goAway(why string) []byte {
	const enhanceYourCalm = 0xb
	size := 8 + len(why)
	b := []byte{0, byte(size >> 8), byte(size), h2GoAway, 0, 0, 0, 0, 0}
	b = binary.BigEndian.AppendUint32(b, math.MaxInt32)
	b = binary.BigEndian.AppendUint32(b, enhanceYourCalm)
	return append(b, why...)
}

// unknownOutcome returns an answer of HTTP/1.1 with that error.
func unknownOutcome(why string) []byte {
	detail := &pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_UNKNOWN_OUTCOME}
	body, _ := json.Marshal(map[string]any{"code": connect.CodeUnknown, "message": why, "error": ErrorJSON(detail, why)})
	return fmt.Appendf(nil, "HTTP/1.1 500 Internal Server Error\r\nContent-Type: application/json\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s", len(body), body)
}
