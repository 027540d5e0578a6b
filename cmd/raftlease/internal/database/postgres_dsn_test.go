package database

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"
)

// dialAttempts returns the addresses that a connection string dials, separated by spaces. A TLS attempt has its server
// name in parentheses.
func dialAttempts(t *testing.T, text string) string {
	t.Helper()
	_, driver, dsn, err := parseDatabase(text)
	if err != nil || driver != postgresDriver {
		t.Fatalf("%q: driver %q, error %v", text, driver, err)
	}
	config, err := postgresConfig(dsn)
	if err != nil {
		t.Fatal(err)
	}
	if _, sent := config.RuntimeParams["hostaddr"]; sent {
		t.Errorf("%q: hostaddr is sent to the server", text)
	}
	var attempts []string
	for _, host := range hostsOf(&config.Config) {
		for _, a := range host {
			attempt := fmt.Sprintf("%s:%d", a.Host, a.Port)
			if a.TLSConfig != nil {
				attempt += "(" + a.TLSConfig.ServerName + ")"
			}
			attempts = append(attempts, attempt)
		}
	}
	return strings.Join(attempts, " ")
}

func TestPostgresConfig_Hostaddr(t *testing.T) {
	for text, want := range map[string]string{
		"host=db hostaddr=192.0.2.1 sslmode=verify-full":                        "192.0.2.1:5432(db)",
		"hostaddr=192.0.2.1 sslmode=require":                                    "192.0.2.1:5432()",
		"host=/run/postgresql hostaddr=192.0.2.1 sslmode=require":               "192.0.2.1:5432()",
		"port=1,2 hostaddr=192.0.2.1,2001:db8::2 sslmode=disable":               "192.0.2.1:1 2001:db8::2:2",
		"host=db,db hostaddr=192.0.2.1,192.0.2.2":                               "192.0.2.1:5432(db) 192.0.2.1:5432 192.0.2.2:5432(db) 192.0.2.2:5432",
		"host=db hostaddr='' sslmode=disable":                                   "db:5432",
		"postgres://a:1,b:2/app?hostaddr=,192.0.2.2&sslmode=verify-full":        "a:1(a) 192.0.2.2:2(b)",
		"postgres:///app?hostaddr=192.0.2.1,192.0.2.2&port=1,2&sslmode=disable": "192.0.2.1:1 192.0.2.2:2",
	} {
		if got := dialAttempts(t, text); got != want {
			t.Errorf("%q dials %q, want %q", text, got, want)
		}
	}
	t.Setenv("PGHOSTADDR", "192.0.2.9")
	if got, want := dialAttempts(t, "postgres://db/app?sslmode=verify-full"), "192.0.2.9:5432(db)"; got != want {
		t.Errorf("with PGHOSTADDR it dials %q, want %q", got, want)
	}
}

func TestPostgresConfig_KeywordsInAnyOrder(t *testing.T) {
	for _, first := range []string{
		"connect_timeout=2", "application_name = 'nightly report'", "options='-c search_path=jobs'", "keepalives=1",
		"target_session_attrs=read-write", "client_encoding=auto", "channel_binding=prefer", "password=a;b",
	} {
		if got := dialAttempts(t, first+" host=db sslmode=disable"); got != "db:5432" {
			t.Errorf("after %s it dials %q", first, got)
		}
	}
}

func TestPostgresConfig_AppliesParameters(t *testing.T) {
	config, err := postgresConfig("host=db fallback_application_name=cron ssl_min_protocol_version=TLSv1.3 gssencmode=disable search_path=jobs")
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(config.RuntimeParams); got != "map[application_name:cron search_path:jobs]" || config.TLSConfig.MinVersion != tls.VersionTLS13 {
		t.Errorf("session settings %s, oldest TLS version %x", got, config.TLSConfig.MinVersion)
	}
	orders := map[string]bool{}
	for range 64 {
		orders[dialAttempts(t, "host=a,b load_balance_hosts=random")] = true
	}
	if len(orders) != 2 || !orders["b:5432(b) b:5432 a:5432(a) a:5432"] {
		t.Errorf("load_balance_hosts=random dials in the orders %v", orders)
	}
}

func TestPostgresConfig_NamesRejectedParameter(t *testing.T) {
	for text, wantText := range map[string]string{
		"host=db gssencmode=require":                  `gssencmode is "require", want disable or prefer`,
		"postgres://db/app?keepalives_idle=30s":       `keepalives_idle is "30s"`,
		"host=db tcp_user_timeout=password:hunter2":   "tcp_user_timeout",
		"host=db sslcrl=/etc/crl.pem":                 "sslcrl",
		"host=db oauth_client_secret=hunter2":         "oauth_client_secret",
		"host=db requirepeer=postgres":                "requirepeer",
		"host=db requiressl=1":                        "sslmode=require",
		"host=db replication=database":                "replication",
		"host=db ssl_min_protocol_version=SSLv3":      "ssl_min_protocol_version",
		"host=db hostaddr=db.example":                 `hostaddr is "db.example"`,
		"host=a,b hostaddr=192.0.2.1":                 "hostaddr has 1",
		"hostaddr=192.0.2.1 sslmode=require options=": "hostaddr",
		"host=db port=1,2":                            "port",
		"user=app;password=hunter2":                   "want a database URL",
	} {
		if _, _, _, err := parseDatabase(text); err == nil || !strings.Contains(err.Error(), wantText) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: error %v, want %q and no password", text, err, wantText)
		}
	}
}
