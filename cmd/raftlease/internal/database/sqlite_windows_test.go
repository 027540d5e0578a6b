package database

import "testing"

func TestSQLitePath_DriveLetters(t *testing.T) {
	const want = "C:/my data/leases.db"
	for _, text := range []string{
		want, "//" + want, "///" + want, "file:C:/my%20data/leases.db", "file:/C:/my%20data/leases.db",
		"file:///C:/my%20data/leases.db", "file://localhost/C:/my%20data/leases.db",
	} {
		if got, err := sqlitePath(text); got != want || err != nil {
			t.Errorf("%s is %q, %v, want %q", text, got, err, want)
		}
	}
}
