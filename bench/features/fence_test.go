package features

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"

	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/lease"
)

var fenceFeatures = []feature{
	{"fence-gate", "names", from(30), []string{viaLibrary}, func(t *target, size int) operation {
		gate := fence.NewGate(t.withMarks(fence.NewMemory(), size))
		return timed(func() { t.must(gate.Do(t.ctx, "0", 1, func(context.Context) error { return nil })) })
	}},
	{"fence-handler", "names", from(30), []string{viaLibrary}, func(t *target, size int) operation {
		h := fence.Handler(fence.NewGate(t.withMarks(fence.NewMemory(), size)), "0", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		request := httptest.NewRequest(http.MethodPost, "/", nil)
		fence.SetHeader(request.Header, lease.Grant{Name: "0", Token: 1})
		return timed(func() { h.ServeHTTP(httptest.NewRecorder(), request) })
	}},
	{"fence-file-known-token", "names", from(30), []string{viaLibrary}, raiseInFile(0)},
	{"fence-file-new-token", "names", from(30), []string{viaLibrary}, raiseInFile(1)},
	{"fence-table", "names", from(30), sqlStores, func(t *target, size int) operation {
		db, table := t.openDB(), fence.Table("marks_"+rand.Text())
		t.must(errorOf(db.ExecContext(t.ctx, table.Create())))
		check := func(names int) {
			tx, err := db.BeginTx(t.ctx, nil)
			t.must(err)
			for i := range names {
				err = errors.Join(err, table.Check(t.ctx, tx, fmt.Sprint(i), 1))
			}
			t.must(errors.Join(err, tx.Commit()))
		}
		check(size)
		return timed(func() { check(1) })
	}},
}

// withMarks gives count names the token 1.
func (t *target) withMarks(marks fence.Marks, count int) fence.Marks {
	for i := range count {
		t.must(errorOf(marks.Raise(t.ctx, fmt.Sprint(i), 1)))
	}
	return marks
}

func raiseInFile(step uint64) func(*target, int) operation {
	return func(t *target, size int) operation {
		file, err := fence.OpenFile(filepath.Join(t.TempDir(), "marks"))
		t.must(err)
		marks, token := t.withMarks(file, size), uint64(1)
		return timed(func() {
			token += step
			t.must(errorOf(marks.Raise(t.ctx, "0", token)))
		})
	}
}
