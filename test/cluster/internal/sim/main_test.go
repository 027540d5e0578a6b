package sim

import (
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

func TestMain(m *testing.M) {
	nodetest.CollectGarbageLessOften()
	m.Run()
}
