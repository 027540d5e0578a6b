package fence

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

// openFileWith returns a File with the given number of names, each with the mark 7. The first is "shard/0".
func openFileWith(t testing.TB, names int) *File {
	marks := map[string]uint64{}
	for i := range names {
		marks[fmt.Sprint("shard/", i)] = 7
	}
	text, _ := json.Marshal(marks) // a map of numbers has no error
	return openFile(t, writeMarks(t, filepath.Join(t.TempDir(), "marks"), string(text)))
}

func TestFile_ACheckDoesNotDecodeTheMarks(t *testing.T) {
	allocated := func(names int) uint64 {
		f := openFileWith(t, names)
		assertRaise(t, f, "shard/0", 7, 7) // allocates the buffer
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range 100 {
			assertRaise(t, f, "shard/0", 7, 7)
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	if one, many := allocated(1), allocated(3000); many >= 2*one {
		t.Errorf("100 checks allocate %d bytes with 3,000 names, and %d with one; want less than twice as much", many, one)
	}
}

func BenchmarkFile_Check(b *testing.B) {
	for _, names := range []int{1, 3000, 30_000} {
		b.Run(fmt.Sprint("names=", names), func(b *testing.B) {
			gate := NewGate(openFileWith(b, names))
			for b.Loop() {
				if err := gate.Check(bg, "shard/0", 7); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// G7: after two replacements, a file system such as ext4 has given the file its first inode number again, unless that is
// still in use. The size is the same, and so is the time if the clock is coarse.
func TestFile_SeesAReplacementThatLooksTheSame(t *testing.T) {
	path := writeMarks(t, filepath.Join(t.TempDir(), "marks"), `{"x": 10}`)
	f := openFile(t, path)
	for token := uint64(11); token < 50; token++ {
		before, err := os.Stat(path)
		for i := 0; i < 2 && err == nil; i++ {
			err = os.Rename(writeMarks(t, path+".new", fmt.Sprintf("{\n\t\"x\": %d\n}", token)), path)
		}
		if err == nil {
			err = os.Chtimes(path, before.ModTime(), before.ModTime())
		}
		if err != nil {
			t.Fatal(err)
		}
		assertRaise(t, f, "x", 10, token)
	}
}

func TestFile_SeesAnEditInPlace(t *testing.T) {
	path := filepath.Join(t.TempDir(), "marks")
	f := openFile(t, path)
	assertRaise(t, f, "x", 7, 7)
	writeMarks(t, path, `{"x": 9}`)
	assertRaise(t, f, "x", 7, 9)
	writeMarks(t, path, "damage")
	for range 2 {
		if _, err := f.Raise(bg, "x", 9); err == nil {
			t.Error("a damaged file was accepted")
		}
	}
}
