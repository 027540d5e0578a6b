package errchain

import (
	"errors"
	"fmt"
	"io"
	"testing"
)

func TestCause_LeavesOutOnlyTheOutermostOperation(t *testing.T) {
	read := In("read", io.EOF)
	for want, err := range map[string]error{"EOF": read, "read: EOF": In("load", read), "load: read: EOF": fmt.Errorf("load: %w", read)} {
		if got := Cause(err); got.Error() != want || !errors.Is(got, err) || !errors.Is(got, io.EOF) {
			t.Errorf("Cause(%q) = %q, want %q and the same chain", err, got, want)
		}
	}
}

func TestAttach_KeepsTheText(t *testing.T) {
	if err := Attach(io.EOF, io.ErrClosedPipe); err.Error() != "EOF" || !errors.Is(err, io.EOF) || !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %q, want the text of the first error and the chains of both", err)
	}
}
