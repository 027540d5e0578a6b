package jobs

import (
	"bytes"
	"context"
	"errors"
	"hash/maphash"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/jobstore"
	"github.com/raftlease/raftlease/lease"
)

// feed holds the version of a job's record that a replica has seen last. That version only decides when the replica
// competes for the lease: it reads the record again before it changes it.
type feed struct {
	data    atomic.Pointer[[]byte]        // nil if the record must be read from the store
	decoded atomic.Pointer[decodedRecord] // the last result of decode
	changed chan struct{}                 // signaled when data has changed
	writing chan struct{}                 // a semaphore, so that one replica's shards do not compete for the companion lease
}

type decodedRecord struct {
	version version
	record  *jobrecord.Record
}

// version identifies the data of a record by a random hash of 128 bits. Keeping the data for comparisons would double or triple the
// copies that a replica has of each record.
type version [2]uint64

var versionSeeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

func versionOf(data []byte) version {
	return version{maphash.Bytes(versionSeeds[0], data), maphash.Bytes(versionSeeds[1], data)}
}

func newFeed() *feed {
	return &feed{changed: make(chan struct{}, 1), writing: make(chan struct{}, 1)}
}

// decode is jobrecord.Decode, but returns the previous result if data is the same. The caller must not modify the record.
// A job has usually decoded its record long before a run is due, so the start of the run need not decode it again.
func (f *feed) decode(data []byte) (*jobrecord.Record, error) {
	v := versionOf(data)
	if last := f.decoded.Load(); last != nil && last.version == v {
		return last.record, nil
	}
	decoded := &decodedRecord{version: v}
	err := onNewStack(func() (err error) {
		decoded.record, err = jobrecord.Decode(data)
		if err == nil {
			shareTexts(decoded.record)
		}
		return err
	})
	if err == nil {
		f.decoded.Store(decoded)
	}
	return decoded.record, err
}

// set stores a version that the watch or a poll has delivered. It may be older than one from a read, but then the newer
// one follows.
func (f *feed) set(data []byte) {
	if old := f.data.Swap(&data); old == nil || !bytes.Equal(*old, data) {
		wait.Wake(f.changed)
	}
}

// replace stores a version that the job has read or written itself. seen is the value of f.data from before. If the watch
// has delivered a version since, that one stays, because it may be the last.
func (f *feed) replace(seen *[]byte, data []byte) {
	if (seen == nil || !bytes.Equal(*seen, data)) && f.data.CompareAndSwap(seen, &data) {
		wait.Wake(f.changed)
	}
}

// followRecords feeds each job with its record, until ctx ends or the store closes. It uses one watch for all jobs, because
// a node allows only a few watches. While no watch is running, it polls.
func (r *Runner) followRecords(ctx context.Context) error {
	lister := &jobstore.Lister{Store: r.store}
	for {
		select {
		case <-r.prefixGrew:
		default:
		}
		r.mu.Lock()
		prefix, hasJobs := r.prefix, r.hasPrefix
		r.mu.Unlock()
		if r.shardWatch != nil && hasJobs && r.watchRecords(ctx, prefix) {
			continue
		}
		if err := r.pollRecords(ctx, lister); errors.Is(err, lease.ErrClosed) {
			return err
		}
		if !wait.SleepOrWake(ctx, r.config.pollInterval(), r.prefixGrew) {
			return nil
		}
	}
}

// watchRecords runs one watch. It reports whether the next should start without a poll, because a new job needs a wider
// watch, or because this one has worked.
func (r *Runner) watchRecords(ctx context.Context, prefix string) (again bool) {
	watching, cancel := context.WithCancel(ctx)
	var waiting sync.WaitGroup
	widened, synced := false, false
	waiting.Go(func() {
		select {
		case <-r.prefixGrew:
			widened = true
			cancel()
		case <-watching.Done():
		}
	})
	r.shardWatch.begin(prefix)
	inSnapshot := map[*feed]bool{}
	err := r.shardWatch.store.Watch(watching, prefix, 0, func(e lease.Event) error { // if an error persists, the poll reports it
		r.shardWatch.handle(e)
		switch name, isRecord := strings.CutSuffix(e.Record.Name, jobrecord.Suffix); {
		case e.Kind == lease.EventSynced:
			for _, j := range r.currentJobs() {
				if !inSnapshot[j.feed] {
					j.feed.data.Store(nil)
					wait.Wake(j.feed.changed)
				}
			}
			clear(inSnapshot)
			synced = true
		case isRecord && (e.Kind == lease.EventData || e.Kind == lease.EventState):
			r.mu.Lock()
			j := r.jobs[name]
			r.mu.Unlock()
			if j != nil && e.Kind == lease.EventState {
				inSnapshot[j.feed] = true
			}
			if j != nil {
				j.feed.set(e.Record.Data)
			}
		}
		return nil
	})
	cancel()
	waiting.Wait()
	if widened {
		return ctx.Err() == nil
	}
	r.shardWatch.fail(err)
	return synced && !errors.Is(err, lease.ErrClosed) && wait.Sleep(ctx, 200*time.Millisecond+rand.N(100*time.Millisecond))
}

func (r *Runner) pollRecords(ctx context.Context, lister *jobstore.Lister) error {
	jobs := r.currentJobs()
	r.mu.Lock()
	prefix := r.prefix
	r.mu.Unlock()
	return r.calls.call(ctx, urgent, func(ctx context.Context) error {
		names, seen := make([]string, len(jobs)), make([]*[]byte, len(jobs))
		for i, j := range jobs {
			names[i], seen[i] = j.name, j.feed.data.Load()
		}
		records, err := lister.Poll(ctx, prefix, names)
		if err != nil {
			return err
		}
		for i, j := range jobs {
			j.feed.replace(seen[i], records[j.name+jobrecord.Suffix].Data)
		}
		return nil
	})
}

func (r *Runner) currentJobs() []*job {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.jobs))
}
