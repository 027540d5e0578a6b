package rpc

import (
	"net/http"
	"time"
)

// minRedialAge is how long a connection lasts at least before the server makes its client dial again. The address may
// lead back to the same node, and each call would then cost a handshake.
const minRedialAge = time.Second

// acceptedAtKey is the context key of the time at which a connection was accepted.
type acceptedAtKey struct{}

// shouldRedial reports whether the connection of r must end, because the node cannot serve and a new connection may
// reach another member.
func (s *Server) shouldRedial(r *http.Request) bool {
	node, ok := s.cfg.Lease.(interface{ ShouldRedial(addr string) bool })
	if !ok || !node.ShouldRedial(r.Host) {
		return false
	}
	accepted, _ := r.Context().Value(acceptedAtKey{}).(time.Time)
	return time.Since(accepted) >= minRedialAge
}
