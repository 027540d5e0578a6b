package database

import (
	"os"
	"path/filepath"
	"testing"
)

func TestPostgresConfig_ReadsAPasswordFileWithAByteOrderMark(t *testing.T) {
	const entries = "db:5432:app:app:first\r\n*:*:*:*:other\r\n"
	utf16 := []byte{0xff, 0xfe}
	for _, b := range []byte(entries) {
		utf16 = append(utf16, b, 0)
	}
	path := filepath.Join(t.TempDir(), "pgpass")
	t.Setenv("PGPASSFILE", path)
	t.Setenv("PGPASSWORD", "")
	for encoding, content := range map[string][]byte{"plain": []byte(entries), "UTF-8": []byte("\ufeff" + entries), "UTF-16": utf16} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		for text, want := range map[string]string{
			"postgres://app@db:5432/app":                    "first",
			"postgres://app@db:5432/app?hostaddr=192.0.2.1": "first",
			"postgres://app@replica:5432/app":               "other",
			"postgres://app:given@db:5432/app":              "given",
		} {
			config, err := postgresConfig(text)
			if err != nil {
				t.Fatal(err)
			}
			if config.Password != want {
				t.Errorf("%s, %s: the password is %q, want %q", encoding, text, config.Password, want)
			}
		}
	}
}
