package main

import (
	"bufio"
	"net/http"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

func TestTickets_HeadOfTheStreamLeavesItsConnectionUsable(t *testing.T) {
	inSite(t, func(s *site) {
		routes, err := newTickets(s.Context(), &jobs.Run{})
		if err != nil {
			s.Fatal(err)
		}
		a := s.startGate("a", 0)
		a.compete(routes.ServeHTTP)
		const head = "HEAD /events HTTP/1.1\r\nHost: a\r\n\r\n"
		conn := a.dial(head + head)
		_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
		reader := bufio.NewReader(conn)
		for i := range 2 {
			resp, err := http.ReadResponse(reader, &http.Request{Method: http.MethodHead})
			if err != nil || resp.StatusCode != http.StatusOK {
				s.Fatalf("request %d: got %v and the error %v, want 200", i+1, resp, err)
			}
		}
	})
}
