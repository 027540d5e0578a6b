// Command replica is built against a released commit by TestReleases_ShareATable. It reads one
// JSON request per line, calls that release's SQL store, and writes one JSON response.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"log"
	"os"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/mattn/go-sqlite3"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

func main() {
	driver, dsn, table := os.Args[1], os.Args[2], os.Args[3]
	db, err := sql.Open(driver, dsn)
	if err != nil {
		log.Fatal(err)
	}
	dialect := map[string]sqlstore.Dialect{"pgx": sqlstore.Postgres, "mysql": sqlstore.MySQL, "sqlite3": sqlstore.SQLite}[driver]
	store, err := sqlstore.Config{Table: table}.Open(db, dialect)
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var request struct {
			Call  string
			Grant lease.Grant
		}
		if in.Decode(&request) != nil {
			return
		}
		g := request.Grant
		switch request.Call {
		case "migrate":
			err = store.Migrate(ctx)
		case "acquire":
			g, err = store.Acquire(ctx, g.Name, g.Owner, time.Hour)
		case "renew":
			g, err = store.Renew(ctx, g, time.Hour)
		case "put":
			err = store.Put(ctx, g, []byte(g.Owner))
		case "release":
			err = store.Release(ctx, g)
		}
		response := map[string]any{"Grant": g}
		if err != nil {
			response["Error"] = err.Error()
		}
		if err := out.Encode(response); err != nil {
			log.Fatal(err)
		}
	}
}
