package jobrecord

import (
	"os"
	"reflect"
	"testing"
	"time"
)

// The golden record sets every field, so a new field that Clone forgets fails this test.
func TestClone_SharesNoMemory(t *testing.T) {
	data, err := os.ReadFile("testdata/record.json")
	if err != nil {
		t.Fatal(err)
	}
	r, err := Decode(data)
	if err != nil {
		t.Fatal(err)
	}
	c := r.Clone()
	if !reflect.DeepEqual(c, r) {
		t.Fatalf("the clone is %+v, want %+v", c, r)
	}
	checkNotShared(t, "Record", reflect.ValueOf(r), reflect.ValueOf(c))
}

func checkNotShared(t *testing.T, path string, a, b reflect.Value) {
	switch kind := a.Kind(); {
	case a.Type() == reflect.TypeFor[time.Time]():
	case kind == reflect.Struct:
		for i := range a.NumField() {
			checkNotShared(t, path+"."+a.Type().Field(i).Name, a.Field(i), b.Field(i))
		}
	case kind != reflect.Pointer && kind != reflect.Slice && kind != reflect.Map:
	case a.Pointer() == b.Pointer():
		t.Errorf("%s is shared with the clone, or the golden record does not set it", path)
	case kind == reflect.Pointer:
		checkNotShared(t, path, a.Elem(), b.Elem())
	case kind == reflect.Slice:
		checkNotShared(t, path+"[0]", a.Index(0), b.Index(0))
	}
}
