package leasename

import (
	"fmt"
	"testing"
)

// classify lists every kind of derived name that name is.
func classify(name string) (kinds string) {
	if job, ok := ParseShard(name); ok {
		kinds += "shard of " + job
	}
	if job, ok := ParseSlot(name); ok {
		kinds += "slot of " + job
	}
	if job, ok := ParseRecord(name); ok {
		kinds += "record of " + job
	}
	if p, ok := ParsePresence(name); ok {
		kinds += fmt.Sprint("presence ", p)
	}
	return kinds
}

// These are the forms that all releases write. The name of a job can itself look like a derived name.
func TestParse_RecognizesReleasedNames(t *testing.T) {
	for _, job := range []string{"a", "a b", "a/", "/", "a/shard", "a/shard/1", "a/slot/1", "a/replica", "a/replica/00000000000000ff/1"} {
		for _, c := range []struct{ built, suffix, kind string }{
			{Shard(job, "0"), "/shard/0", "shard of %s"},
			{Shard(job, "4095"), "/shard/4095", "shard of %s"},
			{Slot(job, 10), "/slot/10", "slot of %s"},
			{job + RecordSuffix, "/.job", "record of %s"},
			{Presence{job, 255, 1, "22334455"}.Name(), "/replica/00000000000000ff/1/22334455", "presence {%s 255 1 22334455}"},
			{Presence{job, 1 << 63, 1000, "AZ27AZ27"}.Name(), "/replica/8000000000000000/1000/AZ27AZ27", "presence {%s 9223372036854775808 1000 AZ27AZ27}"},
		} {
			if got, want := classify(c.built), fmt.Sprintf(c.kind, job); c.built != job+c.suffix || got != want {
				t.Errorf("got %q, a %q; want %q, a %q", c.built, got, job+c.suffix, want)
			}
		}
		if shard, ok := NamedShard(job, job+"/shard/eu/shard/x"); !ok || shard != "eu/shard/x" {
			t.Errorf("job %q: got the shard %q, %t", job, shard, ok)
		}
	}
}

func TestParse_RejectsOtherNames(t *testing.T) {
	const replica = "a/replica/00000000000000ff"
	for _, name := range []string{
		"", "/", "7", "a/1234/pay", "a.job", "a/.job/x",
		"shard/1", "a/shard/", "a/shard/-1", "a/shard/07", "a/shard/1x", "a/shard/x1", "a/shard/1/2", "a/reshard/1",
		"a/slot/", "a/slot/0", "a/slot/01", "a/slot/1/x", "a/slot/monday",
		"a/replica/eu/1/A", "a/replica/ff/1/A", "a/replica/00000000000000FF/1/A",
		replica + "/0/A", replica + "/01/A", replica + "/1001/A", replica + "/1541815603606036482/A",
		replica + "/1", replica + "/1/", replica + "/1/pay", replica + "/1/A/B",
	} {
		if got := classify(name); got != "" {
			t.Errorf("%q is taken for a %s", name, got)
		}
	}
}

func TestIsInternal(t *testing.T) {
	for name, want := range map[string]bool{
		"a/.job": true, "a/.end": true, "a/replica/00000000000000ff/1/A": true,
		"a": false, "a.end": false, "a/.end/x": false, "a/shard/1": false, "a/slot/1": false,
	} {
		if IsInternal(name) != want {
			t.Errorf("%q: got %t", name, !want)
		}
	}
}
