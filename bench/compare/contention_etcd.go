//go:build peers

package main

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

var etcdContenders = []contender{{name: "etcd", title: "etcd, clients", run: contendOnEtcd}}

func init() {
	memberStarters["etcd"] = func(m member) (string, func() bool, error) {
		e, err := startEtcdMember(m.Dir, m.Addrs, m.Index)
		if err == nil {
			<-e.Server.ReadyNotify()
		}
		return m.Addrs[members+m.Index], func() bool { return etcdLeads(e) }, err
	}
}

// contendOnEtcd gives each caller a session for all its locks, which is the fastest way to use concurrency.Mutex.
func contendOnEtcd(ctx context.Context, dir string, measure func(newCaller) error) error {
	leader, stop, err := spawnMembers(ctx, "etcd", dir)
	defer stop()
	clients := make([]*clientv3.Client, members)
	for i := 0; i < members && err == nil; i++ {
		clients[i], err = clientv3.New(clientv3.Config{Endpoints: []string{leader}, Logger: zap.NewNop()})
	}
	if err != nil {
		return err
	}
	return measure(func(ctx context.Context, replica, _ int) (withLock, error) {
		session, err := concurrency.NewSession(clients[replica], concurrency.WithContext(ctx))
		return func(work func()) error {
			mutex := concurrency.NewMutex(session, "contended")
			if err := mutex.Lock(ctx); err != nil {
				return err
			}
			work()
			return mutex.Unlock(ctx)
		}, err
	})
}
