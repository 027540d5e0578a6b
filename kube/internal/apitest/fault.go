package apitest

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strconv"
)

// Fault describes a failure to inject into one request. The zero value injects none.
type Fault struct {
	// Status is returned with Body, and the request is not executed.
	Status int
	Body   string
	// RetryAfter is the Retry-After header that goes with Status.
	RetryAfter string
	// LoseRequest resets the connection before the request is executed.
	LoseRequest bool
	// LoseResponse resets the connection after the request is executed.
	LoseResponse bool
	// TruncateResponse resets the connection in the middle of the response.
	TruncateResponse bool
	// Silent executes the request, calls Done, and sends nothing until the client disconnects.
	Silent bool
	Done   func()
	// Twice executes the request twice, as a proxy may, and returns the second response.
	Twice bool
}

// InjectFaults makes the server call fault for every later request, after reading the request's body. A nil function
// turns fault injection off. fault may be called concurrently.
func (s *Server) InjectFaults(fault func(r *http.Request) Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = fault
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body bytes.Buffer
	body.ReadFrom(r.Body)
	s.mu.Lock()
	fault := s.fault
	s.mu.Unlock()
	var f Fault
	if fault != nil {
		f = fault(r)
	}
	execute := func() *httptest.ResponseRecorder {
		response := httptest.NewRecorder()
		s.serve(response, r, body.Bytes())
		return response
	}
	switch {
	case f.LoseRequest:
		panic(http.ErrAbortHandler)
	case f.Status != 0:
		w.Header().Set("Location", "/") // for statuses that redirect
		if f.RetryAfter != "" {
			w.Header().Set("Retry-After", f.RetryAfter)
		}
		w.WriteHeader(f.Status)
		w.Write([]byte(f.Body))
		return
	}
	response := execute()
	if f.Twice {
		response = execute()
	}
	switch {
	case f.LoseResponse:
		panic(http.ErrAbortHandler)
	case f.Silent:
		if f.Done != nil {
			f.Done()
		}
		<-r.Context().Done()
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(response.Body.Len()))
	w.WriteHeader(response.Code)
	if f.TruncateResponse {
		w.Write(response.Body.Bytes()[:response.Body.Len()/2])
		http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}
	w.Write(response.Body.Bytes())
}
