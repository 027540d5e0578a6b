package jobs_test

import (
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

func TestMain(m *testing.M) { clitest.Main(m) }
