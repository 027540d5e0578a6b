package client_test

import (
	"flag"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "2") // these tests wait; package test/bubble makes it one
	goleak.VerifyTestMain(m)
}
