package granter

import (
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"
	"time"
)

// told asks for a picture and checks what it has of the leases, but for the time that
// remains. It returns the number for the next call.
func (w *world) told(term, after uint64, whole bool, want ...Standing) uint64 {
	w.Helper()
	p := w.leader().Picture(term, after, nil)
	for i := range p.Leases {
		if p.Leases[i].Token != 0 && p.Leases[i].Remaining <= 0 {
			w.Errorf("%+v has no time left", p.Leases[i])
		}
		p.Leases[i].Remaining = 0
	}
	if p.Whole != whole || len(p.Leases)+len(want) > 0 && !reflect.DeepEqual(p.Leases, want) {
		w.Errorf("whole %v %+v\nwant %v %+v", p.Whole, p.Leases, whole, want)
	}
	return p.Number
}

func TestGranter_PictureHasWhatChanged(t *testing.T) {
	bubble(t, func(w *world) {
		token := w.got(w.do(acquireOf("a", "x", ttl)))
		w.got(w.do(acquireOf("quiet", "x", ttl)))
		after := w.told(0, 0, true)
		waiting := w.queued("a", "y", "z")
		after = w.told(1, after, false, Standing{Name: "a", Token: token, Line: []string{"y", "z"}, Waiting: 2})
		after = w.told(1, after, false)
		handover := w.async(handoverTo("a", "z"))
		synctest.Wait()
		after = w.told(1, after, false, Standing{Name: "a", Token: token, Line: []string{"y", "z"}, Waiting: 2, WantedBy: "z"})
		w.done(w.do(releaseOf("a", "x", token)))
		next := w.got(<-waiting["z"])
		w.got(<-handover)
		w.told(1, after, false, Standing{Name: "a", Token: next, Line: []string{"y"}, Waiting: 1})
		w.told(7, after, true, Standing{Name: "a", Token: next, Line: []string{"y"}, Waiting: 1})
	})
}

func TestGranter_PictureIsWholeWhenChangesAreForgotten(t *testing.T) {
	bubble(t, func(w *world) {
		token := w.got(w.do(acquireOf("a", "x", ttl)))
		w.queued("a", "y")
		after := w.told(0, 0, true, Standing{Name: "a", Token: token, Line: []string{"y"}, Waiting: 1})
		for i := range keepNotes + 1 {
			w.leader().mu.Lock()
			w.leader().notes.add(fmt.Sprint(i))
			w.leader().mu.Unlock()
		}
		w.told(1, after, true, Standing{Name: "a", Token: token, Line: []string{"y"}, Waiting: 1})
	})
}

// A holder is silent when it has renewed and stops. One that never renewed, or that
// prolonged its lease on purpose and left, is not.
func TestGranter_PictureTellsSilentHolders(t *testing.T) {
	bubble(t, func(w *world) {
		stops := w.got(w.do(acquireOf("stops", "x", ttl)))
		w.got(w.do(acquireOf("by hand", "x", ttl)))
		leaves := w.got(w.do(acquireOf("leaves", "x", ttl)))
		w.done(w.do(renewOf("stops", "x", stops, ttl)))
		w.done(w.do(renewOf("leaves", "x", leaves, ttl)))
		w.done(w.do(renewOf("leaves", "x", leaves, 2*ttl)))
		time.Sleep(ttl / 3)
		after := w.told(1, 0, false)
		time.Sleep(ttl / 3)
		after = w.told(1, after, false, Standing{Name: "stops", Token: stops, Silent: true})
		w.done(w.do(renewOf("stops", "x", stops, ttl)))
		after = w.told(1, after, false, Standing{Name: "stops", Token: stops})
		time.Sleep(ttl * 2 / 3)
		after = w.told(1, after, false, Standing{Name: "stops", Token: stops, Silent: true})
		time.Sleep(ttl)
		w.told(1, after, false, Standing{Name: "stops"})
	})
}

// A new leader has heard nobody renew. Who does not come back to it is silent, as are
// the holders that died with the leader before.
func TestGranter_PictureAfterTakeOver(t *testing.T) {
	bubble(t, func(w *world) {
		short := w.got(w.do(acquireOf("short", "x", ttl)))
		w.got(w.do(acquireOf("long", "x", time.Hour)))
		w.lead("n2", 2)
		time.Sleep(ttl * 2 / 3)
		w.told(0, 0, true, Standing{Name: "short", Token: short, Silent: true})
		time.Sleep(45 * time.Minute)
		w.told(0, 0, true)
	})
}
