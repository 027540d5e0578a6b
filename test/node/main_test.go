package node

import (
	"testing"

	"github.com/raftlease/raftlease/test/kit/nodetest"
)

func TestMain(m *testing.M) { nodetest.Main(m) }
