package clock

import (
	"runtime"
	"strings"
	"time"
)

// Bubble returns the ID of the caller's testing/synctest bubble, or "" outside of one. State of the whole process that
// has channels or times needs a copy for each bubble.
//
// The runtime shows the ID only in the first line of a stack trace, as in "goroutine 8 [running, synctest bubble 1]:".
func Bubble() string {
	if !inBubble(time.Now()) {
		return ""
	}
	trace := make([]byte, 160)
	_, rest, _ := strings.Cut(string(trace[:runtime.Stack(trace, false)]), "synctest bubble ")
	return strings.TrimSuffix(rest, strings.TrimLeft(rest, "0123456789"))
}
