//go:build !unix

package demo

import (
	"os"
	"time"
)

var freezeSignal, resumeSignal os.Signal // nil, so Run returns an error

func now() time.Duration { return 0 }
