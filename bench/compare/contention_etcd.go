//go:build peers

package main

import (
	"context"
	"errors"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

var etcdContenders = []contender{{name: "etcd", title: "etcd, clients", limitsWaits: true, run: contendOnEtcd}}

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
func contendOnEtcd(ctx context.Context, dir string, measure func(connectors) error) error {
	leader, stop, err := spawnMembers(ctx, "etcd", dir)
	defer stop()
	if err != nil {
		return err
	}
	return contendOnEtcdLeader(leader, measure)
}

func contendOnEtcdLeader(addr string, measure func(connectors) error) (err error) {
	clients := make([]*clientv3.Client, members)
	for i := 0; i < members && err == nil; i++ {
		clients[i], err = clientv3.New(clientv3.Config{Endpoints: []string{addr}, Logger: zap.NewNop()})
	}
	if err != nil {
		return err
	}
	perKey := keyCallersOnEtcd(clients)
	return measure(connectors{perKey: perKey, contended: func(ctx context.Context, replica, _ int) (withLock, error) {
		locked, err := perKey(ctx, replica)
		return func(ctx context.Context, maxWait time.Duration, work func()) error {
			return locked(ctx, "contended", maxWait, work)
		}, err
	}})
}

// keyCallersOnEtcd returns callers that use concurrency.Mutex, each with a session on its replica's client.
func keyCallersOnEtcd(clients []*clientv3.Client) newKeyCaller {
	return func(ctx context.Context, replica int) (withKey, error) {
		session, err := concurrency.NewSession(clients[replica], concurrency.WithContext(ctx))
		return func(wait context.Context, key string, maxWait time.Duration, work func()) error {
			if maxWait > 0 {
				var cancel context.CancelFunc
				wait, cancel = context.WithTimeout(wait, maxWait)
				defer cancel()
			}
			mutex := concurrency.NewMutex(session, key)
			err := mutex.Lock(wait)
			if err == nil {
				work()
				return mutex.Unlock(ctx) // also after the request's deadline
			}
			if mutex.Key() != etcdUnlockedKey { // a put that was cut off may block the lock for as long as the session lasts
				_, cleanupErr := clients[replica].Delete(ctx, mutex.Key())
				err = errors.Join(err, cleanupErr)
			}
			return err
		}, err
	}
}

// etcdUnlockedKey is the key of a concurrency.Mutex that has deleted its entry.
const etcdUnlockedKey = "\x00"
