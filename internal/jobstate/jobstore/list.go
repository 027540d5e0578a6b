package jobstore

import (
	"cmp"
	"context"
	"strings"

	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// Lister reads many records repeatedly. From a SQL table it transfers only those that have changed. It is not safe for
// concurrent use.
type Lister struct {
	Store Store
	known map[string]rowdata.Row // the previous result
}

// List returns the records under prefix, by the name of their companion lease. None is older than the start of the call.
// The caller must not modify the result.
func (l *Lister) List(ctx context.Context, prefix string) (map[string]rowdata.Row, error) {
	if table := rowdata.For(l.Store); table != nil {
		return l.refresh(ctx, table, prefix)
	}
	leases, err := l.Store.List(ctx, prefix)
	records := map[string]rowdata.Row{}
	for _, r := range leases {
		if r.DataToken != 0 && strings.HasSuffix(r.Name, jobrecord.Suffix) {
			records[r.Name] = rowdata.Row{Name: r.Name, Token: r.DataToken, Data: r.Data}
		}
	}
	return records, err
}

// maxNamedReads is the largest number of records that Poll reads by their names, which spares it the other leases under the prefix.
const maxNamedReads = 16

// Poll is List for the named jobs, whose names start with prefix. The result may have other records too. On a SQL table, it takes
// one statement if no record has changed.
func (l *Lister) Poll(ctx context.Context, prefix string, jobs []string) (map[string]rowdata.Row, error) {
	if len(jobs) > maxNamedReads {
		return l.List(ctx, prefix)
	}
	names, records := make([]string, len(jobs)), map[string]rowdata.Row{}
	for i, job := range jobs {
		names[i] = job + jobrecord.Suffix
	}
	if table := rowdata.For(l.Store); table != nil && len(names) > 0 {
		rows, err := table.ListNamed(ctx, names)
		for _, r := range rows {
			records[r.Name] = r
		}
		return records, err
	}
	for _, name := range names {
		companion, err := GetLease(ctx, l.Store, name)
		if err != nil {
			return nil, err
		}
		if len(companion.Data) > 0 {
			records[name] = rowdata.Row{Name: name, Token: companion.DataToken, Data: companion.Data}
		}
	}
	return records, nil
}

// refresh identifies a version of a record by its token, because a writer stores one version per grant. It compares every
// token instead of asking for recent changes, so it also sees a deletion, a slow commit and a failover that loses commits.
func (l *Lister) refresh(ctx context.Context, table rowdata.Table, prefix string) (map[string]rowdata.Row, error) {
	rows, err := table.ListTokens(ctx, prefix)
	if err != nil {
		return nil, err
	}
	records := make(map[string]rowdata.Row, len(l.known))
	var oldestChange uint64
	for _, r := range rows {
		if !strings.HasSuffix(r.Name, jobrecord.Suffix) {
			continue
		}
		if known := l.known[r.Name]; known.Token == r.Token {
			records[known.Name] = known
		} else {
			oldestChange = min(cmp.Or(oldestChange, r.Token), r.Token)
		}
	}
	if oldestChange != 0 {
		rows, err = table.ListSince(ctx, prefix, oldestChange) // tokens follow the clock, so few other rows match
		if err != nil {
			return nil, err
		}
		for _, r := range rows {
			if strings.HasSuffix(r.Name, jobrecord.Suffix) {
				records[r.Name] = r
			}
		}
	}
	l.known = records
	return records, nil
}
