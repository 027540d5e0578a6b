package client_test

import (
	"flag"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "2") // these tests mostly wait, but package internal/testkit/bubble can lower the default to 1
	goleak.VerifyTestMain(m)
}
