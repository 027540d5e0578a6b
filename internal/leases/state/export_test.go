package state

import (
	"io"
	"slices"
)

// Apply decodes and applies an encoded entry.
func (m *Machine) Apply(index, term uint64, entry []byte) ([]Result, error) {
	e, err := DecodeEntry(entry)
	if err != nil {
		return nil, err
	}
	return m.ApplyEntry(index, term, e), nil
}

// Restore reads a snapshot from r and replaces the state with it.
func (m *Machine) Restore(r io.Reader) error {
	s, err := ReadSnapshot(r)
	if err != nil {
		return err
	}
	return m.Replace(s)
}

func (m *Machine) List(prefix string) []Lease { return slices.Collect(m.Snapshot().All(prefix)) }
func (m *Machine) Hash() [32]byte             { return m.Snapshot().Hash() }
func (m *Machine) ClusterID() string          { return m.Snapshot().clusterID }

// SkipTokens raises the next token by n.
func (s *Snapshot) SkipTokens(n uint64) { s.nextToken += n }
