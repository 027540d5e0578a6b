package membership

import (
	"context"
	"fmt"
	"slices"

	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/lease"
)

// Level is a format level: the version of the formats that members share.
type Level = raftstore.Level

// formatLevels are those that clusters use, by their ids.
type formatLevels map[string]Level

// RequireFormatLevel returns nil if this server may write or send data of level. That is the case if the cluster
// already uses the level, or if every member reads it, and then the level is in use from now on. Otherwise the error
// is a *lease.FullError that names the older members. It is granter.ErrNotExecuted if storing the level fails, or ctx
// ends first.
//
// A member that is down counts with the level that it last reported. A member that this server has never heard of does
// not count: its address is unknown too, so this server sends it nothing.
func (m *Membership) Use(ctx context.Context, level Level) error {
	if level <= m.ids.identity().Uses {
		return nil
	}
	members := m.Members()
	if !slices.ContainsFunc(members, func(s Member) bool { return s.Disk == m.Self() }) {
		members = nil // the log of a server that joins names no members yet, or former ones
		for _, s := range m.ids.identity().Servers {
			members = append(members, Member{Server: s})
		}
	}
	older := slices.DeleteFunc(members, func(s Member) bool { return s.Reads >= level || s.Address == "" })
	if len(older) > 0 {
		return &lease.FullError{Fault: lease.Fault{
			Field: "members whose version is too old for this call", Value: describeMembers(older), Allowed: "none: upgrade or remove them",
		}}
	}
	raised := make(chan error, 1)
	go func() { raised <- m.raiseFormatLevel(level) }() // ends within the time that the disk has for a write
	var err error
	select {
	case err = <-raised:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", granter.ErrNotLeader, err)
	}
	return nil
}

// allSupport reports whether every member is known to read level.
func (m *Membership) allSupport(level Level) bool {
	return !slices.ContainsFunc(m.Members(), func(s Member) bool { return s.Reads < level })
}

// raiseFormatLevel records on disk that the cluster uses level.
func (m *Membership) raiseFormatLevel(level Level) error {
	return m.ids.update(func(id *raftstore.Identity) bool {
		if level <= id.Uses {
			return false
		}
		m.log.Info("format level in use", "formats", level)
		id.Uses = level
		return true
	})
}

// levelUsedBy returns the highest format level that the servers of a cluster reported in the last round.
func (m *Membership) levelUsedBy(cluster string) Level {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.levelsInUse[cluster]
}

// checkLevel keeps a build out of a cluster that uses what the build cannot read. It would
// get as far as a vote, and stop at some later entry.
func (m *Membership) checkLevel(id raftstore.Identity) error {
	if id.Uses <= m.cfg.Reads {
		return nil
	}
	return raftstore.Mark(raftstore.ErrVersion, fmt.Errorf("the cluster uses format level %d, and this version of raftlease reads up to level %d: "+
		"run the newer version", id.Uses, m.cfg.Reads))
}
