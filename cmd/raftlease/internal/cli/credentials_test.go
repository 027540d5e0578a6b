package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A running process reloads the secret when its file changes.
func TestCommand_ReloadsSecretFile(t *testing.T) {
	if testing.Short() {
		t.Skip("not in the quick tier: waits for the file to be reloaded")
	}
	t.Parallel()
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	var stderr strings.Builder
	c := &Invocation{credentials: credentials{currentSecret: "old"}, Log: &stderr}
	c.SecretFile = file
	got := make(chan string)
	stop := c.FollowSecretFile(t.Context(), func(s string) error {
		got <- s
		return nil
	})
	defer stop()
	if err := os.WriteFile(file, []byte("new old\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if s := <-got; s != "new old" {
		t.Errorf("got %q", s)
	}
}
