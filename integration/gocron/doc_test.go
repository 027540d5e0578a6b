package gocronlease_test

// This file compiles the code of the package overview that no other test has.

import (
	"github.com/go-co-op/gocron/v2"

	gocronlease "github.com/raftlease/raftlease/integration/gocron"
	"github.com/raftlease/raftlease/lease"
)

func _(store lease.Store, use func(gocron.Scheduler, error) error) error {
	locker, err := gocronlease.NewLocker(store, gocronlease.LockerConfig{})
	if err != nil {
		return err
	}
	scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
	return use(scheduler, err)
}
