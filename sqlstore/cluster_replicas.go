package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/base/wait"
)

// Each replica writes its address into its row every few seconds. A recent write proves that the replica is alive. A
// missing write does not prove that it is gone, so only an operator or the replica itself can mark a data directory as
// lost.
const (
	// lostMarker replaces the address in the row of a lost data directory.
	lostMarker = "lost"
	// movedSuffix is appended to the name of a replica's row to name a second row. The second row holds the replica's
	// new address right after its address has changed.
	movedSuffix = "/moved"
	// activeWindow is how long after its last write a replica counts as running, and cannot be declared lost.
	activeWindow = 10 * time.Second
	// discoveryWindow is how long after a replica's last write the others still probe its address.
	discoveryWindow = time.Hour
	// rowRetention is how long after a replica's last write its row is kept.
	rowRetention = 30 * 24 * time.Hour
)

// replicaRow returns the name of the row of the replica with this server ID.
func (r *registry) replicaRow(server string) string { return r.name + "/" + server }

// Find implements cluster.Registry. If the row of this server ID recently had another address, the replica at that
// address may still be running, and self may be using a copy of its data directory. The old address therefore stays in
// the row, so that self finds the original even after repeated restarts on the copy (G1). More often the replica has
// just moved, perhaps together with all other replicas, so the new address is published at once in a second row.
func (r *registry) Find(ctx context.Context, self cluster.Replica) (addresses []string, err error) {
	row := r.replicaRow(self.Server)
	address, seen, age, err := r.readRow(ctx, row)
	if err != nil {
		return nil, err
	}
	if !self.Following { // a follower learns the members from its leader
		addresses, err = r.knownAddresses(ctx)
	}
	if err != nil {
		return nil, err
	}
	addresses = append(addresses, self.Address)
	slices.Sort(addresses)
	addresses = slices.Compact(addresses)
	if elsewhere := seen != 0 && address != self.Address && address != lostMarker; elsewhere && time.Duration(age)*time.Millisecond < activeWindow {
		row += movedSuffix
		_, seen, _, err = r.readRow(ctx, row)
	}
	if err == nil {
		err = r.publishAddress(ctx, row, self.Address, seen)
	}
	if err != nil {
		return addresses, fmt.Errorf("register this replica's address: %w", err)
	}
	return addresses, nil
}

// knownAddresses returns the addresses of the replicas that have written within discoveryWindow.
func (r *registry) knownAddresses(ctx context.Context) (addresses []string, err error) {
	err = (&call{Store: r.store}).retry(ctx, effectNone, func(ctx context.Context) error {
		addresses = nil
		var address string
		return r.store.lookup(ctx, r.statements.find, r.store.dialect.prefixArgs(r.replicaRow("")), []any{&address}, func(string) {
			if address != lostMarker {
				addresses = append(addresses, address)
			}
		})
	})
	return addresses, err
}

// publishAddress writes a replica's row. It ignores a conflict with a concurrent write.
func (r *registry) publishAddress(ctx context.Context, row, address string, seen rowVersion) error {
	if seen == 0 { // a new replica is rare, so this is a cheap moment to delete old rows
		if err := r.deleteOldRows(ctx); err != nil {
			return err
		}
	}
	if err := r.compareAndSwap(ctx, row, address, seen); !errors.Is(err, cluster.ErrChanged) {
		return err
	}
	return nil
}

// deleteOldRows deletes the rows of replicas that have not written for rowRetention. It deletes none while the record
// names a voter whose row marks it as lost. A service may stay at zero replicas for longer than rowRetention, and its
// next cluster can form only if those marks are still there.
func (r *registry) deleteOldRows(ctx context.Context) error {
	record, err := r.Load(ctx)
	if err != nil {
		return nil // the next new replica deletes them, and a corrupt record must not keep this one from being found
	}
	for _, v := range slices.Concat(record.Voters...) {
		if gone, err := r.Gone(ctx, v.Place); gone || err != nil {
			return nil
		}
	}
	return (&call{Store: r.store}).retry(ctx, effectNone, func(ctx context.Context) error {
		return r.store.exec(ctx, r.statements.forget, r.store.dialect.prefixArgs(r.replicaRow(""))...)
	})
}

// Resign implements cluster.Resigner.
func (r *registry) Resign(ctx context.Context, self cluster.Replica) error {
	own := r.replicaRow(self.Server)
	for _, row := range []string{own, own + movedSuffix} {
		address, seen, _, err := r.readRow(ctx, row)
		if err == nil && address != lostMarker && (seen != 0 || row == own) {
			err = r.compareAndSwap(ctx, row, lostMarker, seen)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Place implements cluster.Registry. A place is "node ID/server ID", and only the server ID is significant.
func (r *registry) Place(ctx context.Context, self cluster.Replica) (string, error) {
	return self.Node + "/" + self.Server, ctx.Err()
}

// Gone implements cluster.Registry.
func (r *registry) Gone(ctx context.Context, place string) (bool, error) {
	row, err := r.rowForPlace(place)
	if err != nil {
		return false, err
	}
	address, _, _, err := r.readRow(ctx, row)
	return err == nil && address == lostMarker, err
}

func (r *registry) rowForPlace(place string) (string, error) {
	i := strings.LastIndexByte(place, '/')
	if i < 0 || i == len(place)-1 {
		return "", fmt.Errorf("invalid place %q: want NODE/DISK (the node ID and its server ID)", place)
	}
	return r.replicaRow(place[i+1:]), nil
}

// DeclareGone implements cluster.Declarer.
func (r *registry) DeclareGone(ctx context.Context, place string) error {
	record, err := r.Load(ctx)
	if err != nil {
		return err
	}
	var voters []string
	for _, v := range slices.Concat(record.Voters...) {
		voters = append(voters, v.Place)
	}
	if len(voters) == 0 {
		return fmt.Errorf("cluster %q has no voter in table %s; check its name, and the Table of the service (--service-table)", r.name, r.table.quoted)
	}
	slices.Sort(voters)
	if !slices.Contains(voters, place) {
		return fmt.Errorf("cluster %q has no voter at %q; its voters are at %s", r.name, place, strings.Join(slices.Compact(voters), ", "))
	}
	row, err := r.rowForPlace(place)
	if err != nil {
		return err
	}
	address, seen, age, err := r.readActivity(ctx, row)
	if err != nil || address == lostMarker {
		return err
	}
	if seen != 0 && age >= 0 && age < activeWindow {
		return fmt.Errorf("the replica at %q was active %v ago at address %s, so its disk is not lost; to discard the disk, stop the replica and wait %v first",
			place, age, address, activeWindow)
	}
	err = r.compareAndSwap(ctx, row, lostMarker, seen)
	if errors.Is(err, cluster.ErrChanged) {
		return fmt.Errorf("the replica at %q has just become active again, so its disk is not lost; to discard the disk, stop the replica and wait %v first",
			place, activeWindow)
	}
	return err
}

// readActivity reads a replica's row and returns the time since its last write. That time is unknown if the database's
// clock has been set back since the write. readActivity then waits for another write, which a running replica makes
// every few seconds. If none comes, it returns a negative age.
func (r *registry) readActivity(ctx context.Context, row string) (address string, seen rowVersion, age time.Duration, err error) {
	for began := time.Now(); ; wait.Sleep(ctx, time.Second) {
		last := seen
		var ms int64
		address, seen, ms, err = r.readRow(ctx, row)
		if last != 0 && seen != last {
			return address, seen, 0, err
		}
		age = time.Duration(ms) * time.Millisecond
		if err != nil || age >= 0 || time.Since(began) >= activeWindow {
			return address, seen, age, err
		}
	}
}

// Leaving implements cluster.Registry. It always reports false, because a database cannot know whether a replica will
// restart. A node with raftlease.Config.Ephemeral does not ask.
func (r *registry) Leaving(ctx context.Context, _ cluster.Replica) (bool, error) {
	return false, ctx.Err()
}
