package jobs

import "testing"

const (
	firstRecord  = `{"format":1,"kind":"cron"}`
	secondRecord = `{"format":1,"kind":"loop"}`
)

// Another writer restores the first version after the job's own write, and a restarted watch delivers only that.
func TestFeed_KeepsADeliveryOfTheSameVersion(t *testing.T) {
	f := newFeed()
	f.set([]byte(firstRecord))
	seen := f.latest.Load()
	f.set([]byte(firstRecord))
	f.replace(seen, []byte(secondRecord))
	if !f.latest.Load().is(versionOf([]byte(firstRecord))) {
		t.Error("the job's own write has replaced a later delivery of the watch")
	}
}

func TestFeed_DecodesAVersionOnce(t *testing.T) {
	f := newFeed()
	f.set([]byte(firstRecord))
	first, err := f.decode([]byte(firstRecord))
	if err != nil {
		t.Fatal(err)
	}
	f.set([]byte(firstRecord))
	if again, err := f.decode([]byte(firstRecord)); again != first {
		t.Errorf("the same version was decoded again (error %v)", err)
	}
	if other, err := f.decode([]byte(secondRecord)); err != nil || other.Kind != "loop" {
		t.Errorf("another version: record %+v and error %v, want a loop", other, err)
	}
}
