package granter

import (
	"reflect"
	"testing"
)

// The leader has one for each lease, and 256 bytes is a size class of Go's allocator.
func TestLeaseState_StaysSmall(t *testing.T) {
	if size := reflect.TypeFor[leaseState]().Size(); size > 256 {
		t.Errorf("a leaseState takes %d bytes, want at most 256", size)
	}
}
