package servers

import (
	"errors"
	"os"
	"testing"
)

// Require starts a server, or skips the test if its programs are not installed. If the variable CI is set, it fails
// instead, because CI must run every test.
func Require(t testing.TB, start func() (*Server, error)) *Server {
	t.Helper()
	s, err := start()
	if errors.Is(err, ErrNotInstalled) && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}
