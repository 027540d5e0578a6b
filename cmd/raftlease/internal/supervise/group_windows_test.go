package supervise

import "testing"

func TestJob_WorkerEndsWithTheKeeper(t *testing.T) {
	tr := startTree(t)
	if err := tr.keeper.Kill(); err != nil {
		t.Fatal(err)
	}
	tr.assertEndsWith(t, "")
}
