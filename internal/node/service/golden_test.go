package service

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/raftlease/raftlease/internal/leases/granter"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

var update = flag.Bool("update", false, "add new fields to testdata")

// wireLayout lists everything that determines the encoding of m.
func wireLayout(m protoreflect.MessageDescriptor) (lines []string) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		kind := f.Kind().String()
		if f.Message() != nil {
			kind, lines = string(f.Message().Name()), append(lines, wireLayout(f.Message())...)
		}
		for j := 0; f.Enum() != nil && j < f.Enum().Values().Len(); j++ {
			v := f.Enum().Values().Get(j)
			lines = append(lines, fmt.Sprintln(v.Name(), v.Number()))
		}
		lines = append(lines, fmt.Sprintln(m.Name(), f.Name(), f.Number(), f.Cardinality(), kind))
	}
	return lines
}

// The fields that members of earlier versions send keep their numbers and types. Fields may be added.
func TestPeers_GoldenFields(t *testing.T) {
	got := []string{fmt.Sprintln("verbs", granter.Acquire, granter.Renew, granter.Release, granter.Put, granter.Get,
		granter.List, granter.Break, granter.Handover, granter.Waiters, granter.AcquireAll),
		fmt.Sprintln("verbs", granter.Abandon, granter.AwaitPermit, granter.AwaitAll)}
	messages := pb.File_raftlease_v1_peer_proto.Messages()
	for i := range messages.Len() {
		got = append(got, wireLayout(messages.Get(i))...)
	}
	const path = "testdata/peer-v1.txt"
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(want)) {
		if !slices.Contains(got, line) {
			t.Fatalf("changed or gone: %s", line)
		}
	}
	if *update {
		slices.Sort(got)
		if err := os.WriteFile(path, []byte(strings.Join(slices.Compact(got), "")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
