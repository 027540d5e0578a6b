//go:build !linux

package netns

import (
	"context"
	"errors"
	"net"
	"os/exec"
)

// Net is a set of hosts on one bridge, each in its own namespace.
type Net struct{}

var errNotLinux = errors.New("network namespaces require Linux")

// New returns an error, because this system has no network namespaces.
func New(...string) (*Net, error) { return nil, errNotLinux }

// Close does nothing.
func (*Net) Close() {}

// Addr returns the empty string.
func (*Net) Addr(string) string { return "" }

// Start returns an error.
func (*Net) Start(string, *exec.Cmd) error { return errNotLinux }

// Cut returns an error.
func (*Net) Cut(string, string, bool) error { return errNotLinux }

// Reset returns an error.
func (*Net) Reset(string) error { return errNotLinux }

// Lose returns an error.
func (*Net) Lose(string, int) error { return errNotLinux }

// Dial returns an error.
func (*Net) Dial(context.Context, string, string) (net.Conn, error) { return nil, errNotLinux }

// Listen returns an error.
func (*Net) Listen(string, string) (net.Listener, error) { return nil, errNotLinux }
