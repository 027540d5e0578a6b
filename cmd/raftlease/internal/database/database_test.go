package database

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/raftlease/raftlease/sqlstore"
)

// database/sql connects for waiting calls one at a time and without a deadline, so a mute server would stop the pool.
func TestOpenDB_LimitsAConnectWithoutDeadline(t *testing.T) {
	mysql.RegisterDialContext("mute", func(context.Context, string) (net.Conn, error) {
		client, _ := net.Pipe()
		return client, nil
	})
	defer mysql.DeregisterDialContext("mute")
	for timeout, want := range map[time.Duration]time.Duration{0: sqlstore.DefaultTimeout, time.Second: sqlstore.DefaultTimeout, time.Minute: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			db, err := Options{ConnectTimeout: timeout}.openDB("mysql", "app@mute(db)/app")
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()
			began := time.Now()
			if err := db.PingContext(t.Context()); err == nil || time.Since(began) != want {
				t.Errorf("ConnectTimeout %v: got %v after %v, want an error after %v", timeout, err, time.Since(began), want)
			}
		})
	}
}
