package jobrules

import (
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"hash/maphash"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs/jobstatus"
)

var (
	disturbances = flag.Int("search.disturbances", 2, "search all combinations of options with this many disturbances")
)

// optionSets returns every combination of the options of a cron job and of a start-up task.
func optionSets() (names []string, sets map[string]Replica) {
	sets = map[string]Replica{}
	for bits := range 64 {
		p, name := Replica{Kind: jobstatus.KindCron}, ""
		for i, option := range []string{"Restartable", "Attempts", "Jitter", "CatchUp", "EveryTime", "Startup"} {
			if bits>>i&1 == 0 {
				continue
			}
			name += "," + option
			switch option {
			case "Restartable":
				p.Restartable = true
			case "Attempts":
				p.Attempts, p.Backoff = 2, tick
			case "Jitter":
				p.Offset = tick
			case "CatchUp":
				p.CatchUp, p.Backoff = 10*time.Minute, 0
			case "EveryTime":
				p.EveryTime, p.CatchUp, p.Backoff = true, 7*p.CatchUp, tick
			case "Startup":
				p.Kind = jobstatus.KindStartup
			}
		}
		if (!p.EveryTime || p.CatchUp > 0) && (p.Kind == jobstatus.KindCron || p.Offset+p.CatchUp == 0) {
			name = "with" + name
			names, sets[name] = append(names, name), p
		}
	}
	return names, sets
}

// The search visits every order of events on the real rules and the real stored form, and checks G10, G11 and G12 from the
// user's side. ".ci/run search" runs it with more disturbances.
func TestSearch(t *testing.T) {
	previous := debug.SetGCPercent(400)
	t.Cleanup(func() { debug.SetGCPercent(previous) })
	names, sets := optionSets()
	bound := *disturbances
	if testing.Short() {
		bound = 1
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			t.Logf("%d disturbances, %d states", bound, search(t, newWorld(sets[name]), bound))
		})
	}
}

// after returns the world after an event, or nil if the event cannot happen.
func (w *world) after(e event) *world {
	if (e.disturbs && w.now.After(lastDisturbance)) || (e.when != nil && !e.when(w)) {
		return nil
	}
	w = w.clone()
	if !e.do(w) {
		return nil
	}
	w.checkList()
	w.checkAdvice()
	return w
}

// step is the last event of a sequence.
type step struct {
	before *step
	event  *event
	at     time.Time
}

func (s *step) String() string {
	if s == nil {
		return ""
	}
	return fmt.Sprintf("%v\n%s %s", s.before, s.at.Format("15:04"), s.event.name)
}

// search visits the states in the order of their disturbances, and then of their events. So the counterexample with which it
// fails is a shortest one. It returns the number of states.
func search(t *testing.T, start *world, bound int) int {
	type node struct {
		*world
		path *step
	}
	seen, seed := map[uint64]bool{}, maphash.MakeSeed()
	var key []byte
	expand := func(nodes []node, disturbs bool) (reached []node) {
		for _, from := range nodes {
			for i, e := range events {
				if e.disturbs != disturbs {
					continue
				}
				w := from.after(e)
				if w == nil {
					continue
				}
				path := &step{from.path, &events[i], from.now}
				if w.violation != "" {
					t.Fatalf("%s:%v", w.violation, path)
				}
				key = w.appendKey(key[:0])
				if hash := maphash.Bytes(seed, key); !seen[hash] {
					seen[hash], reached = true, append(reached, node{w, path})
				}
			}
		}
		return reached
	}
	var calmer [][]node // the states with one disturbance less, by their number of events
	level := []node{{world: start}}
	for used := 0; used <= bound; used++ {
		var levels [][]node
		for n := 0; len(level) > 0 || n < len(calmer); n++ {
			if used < bound { // encoding takes most of the time, so it is left out after the last disturbance
				for _, state := range level {
					state.reload(t)
				}
				levels = append(levels, level)
			}
			level = expand(level, false)
			if n < len(calmer) {
				level = append(level, expand(calmer[n], true)...)
			}
		}
		calmer = levels
	}
	return len(seen)
}

// reload passes the record through its stored form.
func (w *world) reload(t *testing.T) {
	data, encodeErr := w.record.Encode(nil)
	record, err := jobrecord.Decode(data)
	if err := errors.Join(encodeErr, err); err != nil {
		t.Fatal(err)
	}
	w.record = operator.Begin(record, w.now).Record
}

// appendKey appends what identifies a state. It omits the history, the counts, the values of tokens and finished work, and
// lists the replicas in a fixed order.
func (w *world) appendKey(key []byte) []byte {
	add := func(values ...any) {
		for _, value := range values {
			switch v := value.(type) {
			case bool:
				key = append(key, 0)
				if v {
					key[len(key)-1] = 1
				}
			case int:
				key = append(key, byte(v))
			case string:
				key = append(append(key, v...), 0)
			case time.Time:
				key = binary.AppendVarint(key, v.UnixMilli())
			}
		}
	}
	r := w.record
	closed := (&Change{Record: r}).closedTimes().Latest
	var replicas []string
	for i, p := range w.replicas {
		key = key[:0]
		add(w.isChanged(i), w.holder == i, w.sawCancel[i], p.maxFailures, max(p.version(r).Canceled, p.version(r).GaveUp) > p.knownToken)
		if p.Version != "" { // what the rules take from the history
			task, _ := (&Change{Record: r, replica: p}).taskOf(p.version(r))
			add(task.At, w.sawOutcome[i])
		}
		if p.Next != nil {
			add(p.Next(later(p.JoinedAt, closed)), !p.HasSchedule(r) && len(r.Recent) > 0 && r.Recent[0].Replica != p.Name && r.Recent[0].Ended.Equal(w.now))
		}
		replicas = append(replicas, string(key))
	}
	key = key[:0]
	add(slices.Min(replicas), slices.Max(replicas), w.now, w.paused, w.canceled, w.resumed)
	add(r.Schedule, r.Next, closed, r.Current == nil && len(r.Recent) > 0 && r.Recent[0].Manual, w.options.EveryTime)
	add(len(r.Checkpoint) == 0, string(r.Checkpoint) == w.shared, w.shared == "", w.lastFailed, w.private, w.switched)
	for _, k := range w.works {
		if k.version == "" && !k.owed && !k.unfinished && !k.requested && !k.backfilled && k.attempt == 0 && !r.IsRunning(k.at) {
			continue
		}
		add("work", k.at, k.version, k.owed, k.closed, k.unfinished, k.succeeded, k.restartsFromStep, k.requested, k.marked, k.sawPause, k.backfilled)
		add(k.periodStart, w.periodStartOf(k), k.ofBackfill, k.mayHaveRun)
		if !k.succeeded {
			add(string(r.Checkpoint) == k.step(), w.shared == k.step(), k.own == k.step(), k.own == "")
		}
		if _, waits := r.TaskFor(k.at); k.attempt > 0 && (waits || !k.optional) {
			add(k.attempt, k.dueAt, k.manual, k.restart, k.optional)
		}
	}
	for _, t := range r.Tasks {
		add(t.Reason, t.ScheduledAt, t.Manual, t.Attempt, t.At, t.Unmarked)
	}
	for _, g := range r.Unfinished {
		add("range", g.From, g.Through, g.Schedule, g.IsRequested())
	}
	for _, g := range r.Backfill {
		add("backfill", g.From, g.Through, g.Schedule)
	}
	for _, p := range r.Periods {
		add("period", p.Start, p.End)
	}
	add(r.PeriodEnd, w.periodStartOf(work{at: endOfTime}))
	for _, k := range r.Parked {
		add("parked", k.ScheduledAt, string(k.Data), k.Lasting)
	}
	for _, v := range r.Versions {
		add(v.Version, v.Failures, v.Succeeded)
	}
	add("problem", problemTime(r), r.Restored)
	if r.Pause != nil {
		add("pause", r.Pause.Until)
	}
	if r.Failing != nil && w.options.CatchUp > 0 {
		add("failing", r.Failing.ScheduledAt)
	}
	if run := r.Current; run != nil {
		add("run", run.ScheduledAt, run.Version, run.Manual, run.Attempt, r.Control.Expires, r.Private == run.Token)
		if w.holder < 0 {
			add(w.endedAt)
		}
	} else if f := r.LastFailure; r.LastRunFailed() {
		if _, waits := r.TaskFor(f.ScheduledAt); waits || w.options.CatchUp > 0 {
			add("failure", f.ScheduledAt, f.Version, waits && f.Outcome == jobstatus.OutcomeInterrupted, r.Private == f.Token)
		}
	}
	return key
}
