package jobspage

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

func delayBy(d time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// countReads opens pages one after another, lets them poll for 42 s, and returns the number of reads of the store.
func countReads(t *testing.T, pages, total int, readTime time.Duration) (reads int64) {
	synctest.Test(t, func(t *testing.T) {
		store := newStore(t)
		store.afterList = delayBy(readTime)
		for i := range total {
			store.addJob(t, fmt.Sprint("tenant/", i), jobrecord.Record{})
		}
		h, end := New(store, Config{}), time.Now().Add(42*time.Second)
		var open sync.WaitGroup
		for page := range pages {
			open.Go(func() {
				first := time.Now().Add(pollInterval * time.Duration(pages-page) / time.Duration(pages+1))
				for next := first; next.Before(end); next = next.Add(pollInterval) {
					time.Sleep(time.Until(next))
					if list := poll(t.Context(), t, h, fmt.Sprint("/?list&open=tenant/", page)); list.Total != total {
						t.Errorf("got %d jobs, want %d", list.Total, total)
					}
				}
			})
		}
		open.Wait()
		reads = store.lists.Load()
	})
	return reads
}

func TestReader_TenPagesCostNoMoreThanOne(t *testing.T) {
	for _, c := range []struct {
		jobs      int
		readTime  time.Duration
		wantReads int64
	}{{10, 0, 21}, {10, 300 * time.Millisecond, 21}, {10, 700 * time.Millisecond, 11}, {5000, 3 * time.Second, 3}} {
		if one, ten := countReads(t, 1, c.jobs, c.readTime), countReads(t, 10, c.jobs, c.readTime); one != c.wantReads || ten > one {
			t.Errorf("%d jobs, read in %v: one page causes %d reads and ten %d, want %d", c.jobs, c.readTime, one, ten, c.wantReads)
		}
	}
}

func TestReader_ReportsAnOutageUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newStore(t)
		store.addJob(t, "nightly", jobrecord.Record{})
		h := New(store, Config{})
		poll(t.Context(), t, h, "/?list")
		store.afterList = delayBy(time.Hour)
		time.Sleep(pollInterval)
		if list := poll(t.Context(), t, h, "/?list"); !strings.Contains(list.StoreError, "timed out after 10s") || list.Jobs != nil {
			t.Errorf("got %+v, want only the timeout", list)
		}

		time.Sleep(maxRest + pollInterval)
		go poll(t.Context(), t, h, "/?list")
		synctest.Wait()
		began := time.Now()
		if list := poll(t.Context(), t, h, "/?list"); list.StoreError == "" || time.Since(began) > 0 {
			t.Errorf("during the next read: got %+v after %v, want the last error at once", list, time.Since(began))
		}

		store.afterList = delayBy(0)
		time.Sleep(defaultTimeout + maxRest + pollInterval)
		if list := poll(t.Context(), t, h, "/?list"); list.Total != 1 {
			t.Errorf("after the outage: got %+v", list)
		}
	})
}

func TestReader_ReadOutlivesItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newStore(t)
		store.afterList = delayBy(time.Second)
		h := New(store, Config{})
		ctx, disconnect := context.WithCancel(t.Context())
		go poll(ctx, t, h, "/?list")
		synctest.Wait()
		disconnect()
		if list := poll(t.Context(), t, h, "/?list"); list.StoreError != "" || store.lists.Load() != 1 {
			t.Errorf("got %+v after %d reads, want the result of the first", list, store.lists.Load())
		}
	})
}

func TestReader_ShowsAnActionAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newStore(t)
		store.addJob(t, "nightly", jobrecord.Record{})
		store.afterList = delayBy(time.Second)
		h, _ := newActingHandler(store)
		go poll(t.Context(), t, h, "/?list") // this read misses the pause
		synctest.Wait()
		post(t, h, `{"id":"1","action":"pause","job":"nightly"}`)
		time.Sleep(time.Second + time.Millisecond)
		if list := poll(t.Context(), t, h, "/?list"); list.Jobs[0].State != jobs.StatePaused {
			t.Errorf("after the pause: %s", list.Jobs[0].State)
		}
		post(t, h, `{"id":"2","action":"resume","job":"nightly"}`)
		if list := poll(t.Context(), t, h, "/?list"); list.Jobs[0].State != jobs.StateIdle {
			t.Errorf("after the resume: %s", list.Jobs[0].State)
		}
	})
}

var statusAfterDataLoss = cluster.Status{Warnings: []cluster.Warning{{Kind: "no-secret"}, {Kind: cluster.WarningDataLost}}}

type (
	nodeStore   struct{ jobs.Store }
	clientStore struct{ jobs.Store }
)

func (nodeStore) Status() cluster.Status { return statusAfterDataLoss }
func (clientStore) Status(context.Context, string) (cluster.Status, error) {
	return statusAfterDataLoss, nil
}

func TestReader_PassesOnTheWarningAboutLostData(t *testing.T) {
	for _, store := range []jobs.Store{nodeStore{newStore(t)}, clientStore{newStore(t)}} {
		if got := poll(t.Context(), t, New(store, Config{}), "/?list").Warnings; len(got) != 1 || got[0].Kind != cluster.WarningDataLost {
			t.Errorf("%T: got the warnings %v", store, got)
		}
	}
}

func TestReader_SurvivesAPanicOfTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newStore(t)
		store.afterList = func(context.Context) error { panic(http.ErrAbortHandler) }
		h := New(store, Config{})
		func() {
			defer func() { _ = recover() }() // as net/http does
			poll(t.Context(), t, h, "/?list")
		}()
		store.afterList = delayBy(0)
		time.Sleep(pollInterval)
		if list := poll(t.Context(), t, h, "/?list"); list.StoreError != "" {
			t.Error(list.StoreError)
		}
	})
}
