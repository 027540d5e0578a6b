package sqltest

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// commitModeOfAGrant returns the value of synchronous_commit at the commit of a grant.
func commitModeOfAGrant(t *testing.T, d database) (mode string) {
	s, seen := d.newStore(t), d.table+"_seen"
	d.exec(t, "CREATE TABLE "+seen+" (mode text); CREATE FUNCTION "+seen+"() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO "+seen+
		" VALUES (current_setting('synchronous_commit')); RETURN NULL; END $$; CREATE CONSTRAINT TRIGGER seen AFTER INSERT ON "+d.table+
		" INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION "+seen+"()")
	acquire(t, s, "job", "a", time.Hour)
	must(t, d.QueryRow("SELECT mode FROM "+seen).Scan(&mode))
	return mode
}

// G1, G2: a crash loses no grant, record or seal that the store has confirmed, although the server's own commits do not wait for the disk.
func TestFlush_PostgresCrash(t *testing.T) {
	server := startPrivateServer(t, func() (*servers.Server, error) {
		return servers.Postgres("synchronous_commit=off", "wal_writer_delay=10s")
	})
	s := open(t, sqlstore.Postgres, "pgx", server.DSN, sqlstore.DefaultTable).newStore(t)
	crash := func() {
		must(t, errors.Join(server.Crash(), server.Start()))
		s = open(t, sqlstore.Postgres, "pgx", server.DSN, sqlstore.DefaultTable).unmigratedStore(t)
	}
	for name, ctx := range map[string]context.Context{"alone": bg, "in a batch": rowdata.WithBatching(bg)} {
		g, err := s.Acquire(ctx, name, "a", time.Hour)
		must(t, err)
		crash()
		must(t, s.Put(ctx, g, []byte("done")))
		crash()
		if r, err := s.Get(bg, name); err != nil || string(r.Data) != "done" {
			t.Errorf("%s: %+v, error %v, want the data", name, r, err)
		}
	}
	must(t, s.Seal(bg))
	crash()
	if _, err := s.Acquire(bg, "job", "a", time.Hour); !errors.Is(err, sqlstore.ErrSealed) {
		t.Errorf("error %v, want sqlstore.ErrSealed", err)
	}
}

func TestFlush_PostgresWithSynchronousCommitOff(t *testing.T) {
	d := openPostgresWith(t, " synchronous_commit=remote_apply").afterConnect(t, "SET synchronous_commit = off")
	if got := commitModeOfAGrant(t, d); got != "remote_apply" {
		t.Errorf("after another client's SET, the grant was committed with %s, want the default remote_apply", got)
	}
	_, connect := openHardenedPostgres(t, denySetConfig)
	d = connect(" synchronous_commit=off")
	d.table += "." + d.table
	_, err := d.newStore(t).Acquire(bg, "job", "a", time.Hour)
	if !errors.Is(err, lease.ErrUnavailable) || !strings.Contains(err.Error(), "synchronous_commit") {
		t.Errorf("without set_config: error %v, want a refusal that names the setting", err)
	}
}

// A trigger records the setting during the write. EXTRA is 3, and FULL is 2.
func TestFlush_SQLite(t *testing.T) {
	for _, c := range []struct {
		driver, options string
		want            int64
	}{
		{"sqlite", "", 3}, {"sqlite", "?_pragma=journal_mode(wal)", 2}, {"sqlite3", "", 3}, {"sqlite3", "?_journal_mode=WAL", 2},
	} {
		d := open(t, sqlstore.SQLite, c.driver, filepath.Join(t.TempDir(), "leases.db")+c.options, sqlstore.DefaultTable)
		s := d.newStore(t)
		d.exec(t, "CREATE TABLE seen (level); CREATE TRIGGER seen AFTER INSERT ON raftlease BEGIN INSERT INTO seen SELECT * FROM pragma_synchronous; END")
		acquire(t, s, "job", "a", time.Hour)
		if got := d.queryCount(t, "SELECT level FROM seen"); got < c.want {
			t.Errorf("%s%s: synchronous is %d, want %d", c.driver, c.options, got, c.want)
		}
	}
}

func TestFlush_ChangesNothingElse(t *testing.T) {
	t.Run("set_config is revoked", func(t *testing.T) {
		_, connect := openHardenedPostgres(t, denySetConfig)
		d := connect("")
		d.table += "." + d.table
		checkServesLeases(t, d.newStore(t))
	})
	t.Run("off, and the synchronous standby is away", func(t *testing.T) {
		server := startPrivateServer(t, func() (*servers.Server, error) {
			return servers.Postgres("synchronous_commit=off", "synchronous_standby_names=away")
		})
		s := open(t, sqlstore.Postgres, "pgx", server.DSN, sqlstore.DefaultTable).newStore(t)
		ctx, cancel := context.WithTimeout(bg, 3*time.Second)
		defer cancel()
		_, err := s.Acquire(ctx, "job", "a", time.Hour)
		must(t, err)
	})
	t.Run("remote_apply stays", func(t *testing.T) {
		d := openPostgres(t)
		for _, d := range []database{d.afterConnect(t, "SET synchronous_commit = remote_apply"), openPostgresWith(t, " synchronous_commit=remote_apply")} {
			if got := commitModeOfAGrant(t, d); got != "remote_apply" {
				t.Errorf("the grant was committed with %s", got)
			}
		}
	})
	t.Run("Check leaves the caller's transaction alone", func(t *testing.T) {
		d := openPostgresWith(t, " synchronous_commit=off")
		s := d.newStore(t)
		g := acquire(t, s, "job", "a", time.Hour)
		tx := d.begin(t)
		must(t, s.Check(bg, tx, g))
		var mode string
		if must(t, tx.QueryRow("SHOW synchronous_commit").Scan(&mode)); mode != "off" {
			t.Errorf("synchronous_commit is %s", mode)
		}
	})
	t.Run("the service's SQLite pool keeps its setting", func(t *testing.T) {
		d := open(t, sqlstore.SQLite, "sqlite3", filepath.Join(t.TempDir(), "app.db")+"?_journal_mode=WAL&_synchronous=NORMAL", sqlstore.DefaultTable)
		d.SetMaxOpenConns(1)
		checkServesLeases(t, d.newStore(t))
		if got := d.queryCount(t, "PRAGMA synchronous"); got != 1 {
			t.Errorf("synchronous is %d, so each of the service's own commits now waits for the disk", got)
		}
	})
}

// A database is hardened while the service runs. The store must not need a restart.
func TestPostgres_SetConfigIsRevokedLater(t *testing.T) {
	admin, connect := openHardenedPostgres(t, "SELECT 1")
	d := connect("")
	d.table += "." + d.table
	s := d.newStore(t)
	g := acquire(t, s, "job", "a", time.Hour)
	admin.exec(t, denySetConfig)
	_, _ = s.Renew(bg, g, time.Hour) // finds out that the privilege is gone
	_, err := s.Renew(bg, g, time.Hour)
	must(t, err)
}
