package input

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestReadAll_StopsAtTheLimit(t *testing.T) {
	if got, err := ReadAll(strings.NewReader("1234"), 4); string(got) != "1234" || err != nil {
		t.Errorf("at the limit: %q, %v", got, err)
	}
	for limit, want := range map[int]string{1000: "1000 bytes", 64 << 10: "64 KiB", 1 << 20: "1 MiB"} {
		got, err := ReadAll(rand.Reader, limit)
		if got != nil || !errors.Is(err, ErrTooLarge) || err.Error() != "larger than the limit of "+want {
			t.Errorf("endless input with the limit %d: %d bytes, %v", limit, len(got), err)
		}
	}
}

func TestReadFile_NamesTheCauseOfARefusal(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, []byte("12345"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadFile(file, 5); string(got) != "12345" || err != nil {
		t.Errorf("at the limit: %q, %v", got, err)
	}
	if _, err := ReadFile(file+".missing", 5); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	refused := map[string]string{file: " is larger than the limit of 4 bytes", dir: " is a directory, want a file"}
	if runtime.GOOS != "windows" {
		refused["/dev/zero"] = " is a device, want a file"
	}
	for path, want := range refused {
		if _, err := ReadFile(path, 4); err == nil || err.Error() != path+want {
			t.Errorf("got %v, want %s", err, path+want)
		}
	}
}
