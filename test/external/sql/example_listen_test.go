package sqltest

import (
	"context"
	"database/sql"
	"log"
	"os"

	"github.com/jackc/pgx/v5"

	"github.com/raftlease/raftlease/sqlstore"
)

// listenBy listens with pgx, on a connection of its own.
func listenBy(dsn string) sqlstore.Listener {
	return func(ctx context.Context, channel string, notify func(payload string)) error {
		conn, err := pgx.Connect(ctx, dsn)
		if err != nil {
			return err
		}
		defer conn.Close(context.Background())
		if _, err := conn.Exec(ctx, "LISTEN "+pgx.Identifier{channel}.Sanitize()); err != nil {
			return err
		}
		notify("") // from now on nothing is missed
		for {
			n, err := conn.WaitForNotification(ctx)
			if err != nil {
				return err
			}
			notify(n.Payload)
		}
	}
}

// On PostgreSQL a job that waits begins as soon as the lease is released.
func ExampleListener() {
	dsn := os.Getenv("DATABASE_URL")
	db, err := sql.Open("pgx", dsn)
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	store, err := sqlstore.Config{Listen: listenBy(dsn)}.Open(db, sqlstore.Postgres)
	if err != nil {
		log.Fatal(err)
	}
	_ = store // for lease.Run
}
