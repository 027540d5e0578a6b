package database

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/binary"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestSQLServer_IgnoresNoDemandForTLS(t *testing.T) {
	const url = "sqlserver://app@db?database=app&"
	for text, accepted := range map[string]bool{
		url + "sslmode=verify-full": false, url + "SSL-Mode=REQUIRED": false, url + "ssl=true": false, url + "tls=skip-verify": false,
		url + "sslmode=require&encrypt=false":                                         false,
		url + "sslmode=verify-full&encrypt=true&TrustServerCertificate=true":          false,
		"server=db;database=app;SSL Mode=VerifyFull":                                  false,
		"server=db;Use Encryption for Data=true":                                      false,
		url + "encryption=require":                                                    false,
		url + "verifyServerCertificate=true&encrypt=true&TrustServerCertificate=true": false,
		"odbc:server=db;sslmode=require":                                              false,

		url + "sslmode=disable": true, url + "sslmode=prefer": true, url + "sslmode=": true, url + "tlsmin=1.2": true,
		url + "encryption=request": true, url + "verifyServerCertificate=false": true, url + "encryption=require&encrypt=true": true,
		url + "sslmode=verify-full&encrypt=true":                         true,
		url + "sslmode=require&encrypt=true&TrustServerCertificate=true": true,
		"server=db;sslmode=verify-ca;encrypt=strict":                     true,
	} {
		if _, _, _, err := parseDatabase(text); (err == nil) != accepted || (err != nil && !strings.Contains(err.Error(), "encrypt=true")) {
			t.Errorf("%s: got %v, want that it is accepted: %t", text, err, accepted)
		}
	}
}

func TestSQLServer_FindsAnIgnoredDatabase(t *testing.T) {
	for text, want := range map[string]bool{
		"sqlserver://db?database=app;": true, "sqlserver://db?database=app;TrustServerCertificate=true": true,
		"sqlserver://db?app+name=x;Database=app": true, "sqlserver://db?database=100%": true,
		"sqlserver://db?databaseName=app": true, "sqlserver://db?Initial+Catalog=app": true, "server=db;dbname=app": true,
		"sqlserver://db:1433/app": true, "sqlserver://db?db=app": true,

		"sqlserver://db": false, "sqlserver://db?database=": false, "sqlserver://db?database=app&TrustServerCertificate=true;": false,
		"server=db;database=app": false, "server=db;Initial Catalog=app": false, "host=db dbname=app": false,
		"sqlserver://db/SQLEXPRESS": false, "sqlserver://db:1433/SQLEXPRESS?database=app": false,
	} {
		if _, _, _, err := parseDatabase(text); err != nil || IgnoresDatabaseName(text) != want {
			t.Errorf("%s: the database is ignored: %t (%v), want %t", text, IgnoresDatabaseName(text), err, want)
		}
	}
}

// No mode that the manual lists as verifying may send the password to a server that has no certificate at all.
func TestSQLServer_VerifyingModesKeepThePassword(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/sql.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "| SQL Server: `encrypt` |")
	table, _, _ = strings.Cut(table, "\n\n")
	rows := regexp.MustCompile("(?m)^\\| `(\\w+)` \\| [^|]* \\| ([^|]*) \\|$").FindAllStringSubmatch(table, -1)
	if len(rows) < 3 {
		t.Fatalf("the table has %d rows with a value of encrypt, want at least 3", len(rows))
	}
	for _, row := range rows {
		mode, verifies := row[1], row[2]
		got := loginWithoutTLS(t, "encrypt="+mode)
		if got != strings.HasPrefix(verifies, "no") {
			t.Errorf("encrypt=%s sent the password without TLS: %t, but on verification the manual says %q", mode, got, verifies)
		}
	}
}

// loginWithoutTLS reports whether a mock server on the loopback address, which does not support encryption, gets the password.
func loginWithoutTLS(t *testing.T, query string) bool {
	const password = "made-up-for-this-test"
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	login := make(chan []byte, 1)
	go func() {
		defer close(login)
		conn, err := listener.Accept()
		listener.Close()
		if err != nil {
			return
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		packet := func() []byte {
			header := make([]byte, 8)
			if _, err := io.ReadFull(conn, header); err != nil || header[0] == 0x16 { // 0x16 starts a TLS handshake
				return nil
			}
			body := make([]byte, max(int(binary.BigEndian.Uint16(header[2:]))-8, 0))
			_, _ = io.ReadFull(conn, body)
			return body
		}
		if packet() == nil {
			return
		}
		// A response to PRELOGIN with the single option ENCRYPTION = ENCRYPT_NOT_SUP.
		_, _ = conn.Write([]byte{4, 1, 0, 15, 0, 0, 1, 0, 1, 0, 6, 0, 1, 0xff, 2})
		login <- packet()
	}()
	_, driver, dsn, err := parseDatabase("sqlserver://app:" + password + "@" + listener.Addr().String() + "?database=app&" + query)
	if err != nil {
		t.Fatal(err)
	}
	db, err := sql.Open(driver, dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_ = db.PingContext(ctx) // the mock completes no login
	listener.Close()
	var encoded []byte // LOGIN7 has the password in UTF-16, with each byte's halves swapped and a fixed mask
	for _, b := range []byte(password) {
		encoded = append(encoded, (b<<4|b>>4)^0xa5, 0xa5)
	}
	return bytes.Contains(<-login, encoded)
}
