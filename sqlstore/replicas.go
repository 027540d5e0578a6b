package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// A replica writes into its row at which address it is reached, every few seconds. Whoever
// has written lately is certainly alive. Whoever has not may be, so nothing follows from
// that: only a person writes into the row that the disk is lost.
const (
	// lost is in the row instead of an address when the disk is.
	lost = "lost"
	// moved is behind the name of the row in which a replica is that has just moved.
	moved = "/moved"
	// lately is for how long a replica that was heard counts as running when a person says
	// that its disk is lost.
	lately = 10 * time.Second
	// known is for how long the others look for a replica that is heard no more.
	known = time.Hour
	// kept is for how long its row stays.
	kept = 30 * 24 * time.Hour
)

// replicaRow returns the name of the row of the replica with this disk.
func (r *registry) replicaRow(server string) string { return r.name + "/" + server }

// Find implements cluster.Registry. Where a disk was a moment ago, at another address, its replica
// may still run, and self has a copy. So that address stays in the row: self has to find it, and
// whoever starts again and again on that copy, too (G1). Most often the replica has moved, and all
// others with it. So its new address is told at once, in another row.
func (r *registry) Find(ctx context.Context, self cluster.Replica) (addresses []string, err error) {
	row := r.replicaRow(self.Server)
	address, seen, age, err := r.read(ctx, row)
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
	if elsewhere := seen != 0 && address != self.Address && address != lost; elsewhere && time.Duration(age)*time.Millisecond < lately {
		row += moved
		_, seen, _, err = r.read(ctx, row)
	}
	if err == nil {
		err = r.tell(ctx, row, self.Address, seen)
	}
	if err != nil {
		return addresses, fmt.Errorf("register this replica's address: %w", err)
	}
	return addresses, nil
}

// knownAddresses returns the addresses of the replicas that the others still look for.
func (r *registry) knownAddresses(ctx context.Context) (addresses []string, err error) {
	err = (&call{Store: r.store}).retry(ctx, reads, func(ctx context.Context) error {
		addresses = nil
		var address string
		return r.store.lookup(ctx, r.text.find, r.store.dialect.prefix(r.replicaRow("")), []any{&address}, func(string) {
			if address != lost {
				addresses = append(addresses, address)
			}
		})
	})
	return addresses, err
}

// tell writes the row of a replica, unless somebody else just has.
func (r *registry) tell(ctx context.Context, row, address string, seen version) error {
	if seen == 0 { // a new replica; so this is seldom
		err := (&call{Store: r.store}).retry(ctx, reads, func(ctx context.Context) error {
			return r.store.exec(ctx, r.text.forget, r.store.dialect.prefix(r.replicaRow(""))...)
		})
		if err != nil {
			return err
		}
	}
	if err := r.swap(ctx, row, address, seen); !errors.Is(err, cluster.ErrChanged) {
		return err
	}
	return nil
}

// Place implements cluster.Registry: NODE/DISK, of which the disk counts.
func (r *registry) Place(ctx context.Context, self cluster.Replica) (string, error) {
	return self.Node + "/" + self.Server, ctx.Err()
}

// Gone implements cluster.Registry.
func (r *registry) Gone(ctx context.Context, place string) (bool, error) {
	row, err := r.rowAt(place)
	if err != nil {
		return false, err
	}
	address, _, _, err := r.read(ctx, row)
	return err == nil && address == lost, err
}

func (r *registry) rowAt(place string) (string, error) {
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
	slices.Sort(voters)
	if !slices.Contains(voters, place) {
		return fmt.Errorf("cluster %q has no voter at %q; its voters are at %s", r.name, place, strings.Join(slices.Compact(voters), ", "))
	}
	row, err := r.rowAt(place)
	if err != nil {
		return err
	}
	address, seen, age, err := r.lastHeard(ctx, row)
	if err != nil || address == lost {
		return err
	}
	if seen != 0 && age >= 0 && age < lately {
		return fmt.Errorf("the replica at %q was active %v ago at address %s, so its disk is not lost; to discard the disk, stop the replica and wait %v first",
			place, age, address, lately)
	}
	if err = r.swap(ctx, row, lost, seen); errors.Is(err, cluster.ErrChanged) {
		return fmt.Errorf("the replica at %q has just become active again, so its disk is not lost", place)
	}
	return err
}

// lastHeard is read for the row of a replica, with how long ago that wrote it. If the database's clock was
// set back since, that is not known: then it watches whether the replica writes again, as it does every few
// seconds, and the age is negative if it does not.
func (r *registry) lastHeard(ctx context.Context, row string) (address string, seen version, age time.Duration, err error) {
	for began := time.Now(); ; sleep(ctx, time.Second) {
		last := seen
		var ms int64
		address, seen, ms, err = r.read(ctx, row)
		if last != 0 && seen != last {
			return address, seen, 0, err
		}
		if age = time.Duration(ms) * time.Millisecond; err != nil || age >= 0 || time.Since(began) >= lately {
			return address, seen, age, err
		}
	}
}

// Leaving implements cluster.Registry. Nobody knows.
func (r *registry) Leaving(ctx context.Context, _ cluster.Replica) (bool, error) {
	return false, ctx.Err()
}
