// Package golden pins stored formats to files in testdata, so that renaming a Go field cannot change
// what a node reads or writes unnoticed.
package golden

import (
	"encoding/json"
	"errors"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"testing"
	"time"
)

var createMissing = flag.Bool("golden.create", false, "create missing golden files; existing ones are never replaced")

// File returns the content of testdata/name. With -golden.create, a missing file is first created from current.
func File(t testing.TB, name string, current []byte) []byte {
	t.Helper()
	path := filepath.Join("testdata", name)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) && *createMissing {
		b, err = current, errors.Join(os.MkdirAll("testdata", 0o755), os.WriteFile(path, current, 0o644))
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// JSON checks that value has every stored field set, that its encoding equals the file testdata/name, and that the file
// decodes to value. When a field is added, add its key to the file. Never change or remove a key.
func JSON[T any](t testing.TB, name string, value T) {
	t.Helper()
	AllSet(t, value)
	text, err := json.MarshalIndent(value, "", "\t")
	if err != nil {
		t.Fatal(err)
	}
	text = append(text, '\n')
	stored := File(t, name, text)
	if string(text) != string(stored) {
		t.Errorf("%s: this build writes\n%s\nwant\n%s", name, text, stored)
	}
	var read T
	err = json.Unmarshal(stored, &read)
	if err != nil || !reflect.DeepEqual(read, value) {
		t.Errorf("%s: this build reads\n%+v (%v)\nwant\n%+v", name, read, err, value)
	}
}

// AllSet fails for each exported field in value that is zero or empty, unless its JSON key is "-".
// A golden file cannot protect a field that it lacks.
func AllSet(t testing.TB, value any) {
	t.Helper()
	v := reflect.ValueOf(value)
	for _, path := range unsetFields(v, v.Type().String()) {
		t.Errorf("%s is not set", path)
	}
}

func unsetFields(v reflect.Value, path string) (paths []string) {
	kind := v.Kind()
	switch {
	case v.IsZero(), (kind == reflect.Slice || kind == reflect.Map) && v.Len() == 0:
		return []string{path}
	case kind == reflect.Struct && v.Type() != reflect.TypeFor[time.Time]():
		for field, value := range v.Fields() {
			if field.IsExported() && field.Tag.Get("json") != "-" {
				paths = append(paths, unsetFields(value, path+"."+field.Name)...)
			}
		}
	case kind == reflect.Slice:
		for i := range v.Len() {
			paths = append(paths, unsetFields(v.Index(i), path+"["+strconv.Itoa(i)+"]")...)
		}
	case kind == reflect.Map:
		for _, value := range v.Seq2() {
			paths = append(paths, unsetFields(value, path+"[]")...)
		}
	}
	return paths
}
