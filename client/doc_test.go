package client_test

// This file compiles the code of the package overview that no other test has.

import (
	"context"
	"os"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

func _(ctx context.Context, report func(context.Context, *jobs.Run) error) error {
	c, err := client.Open(client.Config{
		Addrs:  []string{"leases.example:7400"},
		Secret: os.Getenv("RAFTLEASE_SECRET"), // from "raftlease secret --client"
	})
	if err != nil {
		return err
	}
	defer c.Close()

	r := jobs.New(c, jobs.Config{})
	r.Cron("orders/report", "30 2 * * *", report)
	return r.Run(ctx) // blocks until ctx ends
}

func _(ctx context.Context, c *client.Client, id string, pay func(context.Context, string, lease.Grant) error) error {
	job := lease.Job{Name: "orders/pay/" + id, MaxWait: 2 * time.Second}
	h, err := lease.Lock(ctx, c, job)
	if err != nil {
		return err // matches lease.ErrHeld if another caller has the lock
	}
	defer h.Unlock()
	return pay(h.Context(), id, h.Grant()) // the context ends if the lease is lost
}
