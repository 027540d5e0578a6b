package kube

import (
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/kube/internal/apitest"
)

func newClusterRecord(by string) cluster.Record {
	return cluster.Record{Cluster: by, Generation: 1, Voters: [][]cluster.Voter{{{Server: by, Place: by}}}}
}

func configMapWith(change func(o object)) object {
	o := object{"kind": "ConfigMap", "apiVersion": "v1", "metadata": object{"name": "raftlease-orders"}}
	change(o)
	return o
}

func TestSwap_KeepsTheRestOfTheConfigMap(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", runningPod("a"))
	s.Put("configmaps", configMapWith(func(o object) {
		o["metadata"].(object)["annotations"] = object{"argocd.argoproj.io/tracking-id": "orders"}
		o["data"] = object{"note": "do not delete"}
		o["binaryData"] = object{"b": "AA=="}
	}))
	r := newRegistry(t, s, "a")
	if err := r.Swap(backgroundCtx, cluster.Record{}, newClusterRecord("a")); err != nil {
		t.Fatal(err)
	}
	m := s.Get("configmaps", "raftlease-orders")
	annotations, _ := m["metadata"].(object)["annotations"].(object)
	if m["data"].(object)["note"] != "do not delete" || m["binaryData"].(object)["b"] != "AA==" || len(annotations) != 1 {
		t.Errorf("the ConfigMap is now %v", m)
	}
	if got, err := r.Load(backgroundCtx); !got.Equal(newClusterRecord("a")) || err != nil {
		t.Errorf("got %+v, error %v", got, err)
	}
}

// A corrupt cluster record must not count as absent, or a second cluster would form.
func TestLoad_DamagedRecordIsAnError(t *testing.T) {
	for _, text := range []string{"", "{", `{"cluster": 1}`, `{"cluster":"a","generation":1`, "[]"} {
		s := apitest.New(t)
		s.Put("pods", runningPod("a"))
		s.Put("configmaps", configMapWith(func(o object) { o["data"] = object{"record": text} }))
		r := newRegistry(t, s, "a")
		if got, err := r.Load(backgroundCtx); err == nil || !strings.Contains(err.Error(), "data.record") {
			t.Errorf("%q: got %+v, error %v, want one that names data.record", text, got, err)
		}
		if err := r.Swap(backgroundCtx, cluster.Record{}, newClusterRecord("a")); err == nil {
			t.Errorf("%q: replaced", text)
		}
	}
}

func TestLoad_NeverFromACache(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", runningPod("a"))
	s.FreezeCache()
	r := newRegistry(t, s, "a")
	if err := r.Swap(backgroundCtx, cluster.Record{}, newClusterRecord("a")); err != nil {
		t.Fatal(err)
	}
	if got, err := r.Load(backgroundCtx); !got.Equal(newClusterRecord("a")) || err != nil {
		t.Errorf("got %+v, error %v, want the record that was just written", got, err)
	}
}

func TestSwap_RetriesAfterLabelChange(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", runningPod("a"))
	s.Put("configmaps", configMapWith(func(object) {}))
	r := newRegistry(t, s, "a")
	relabel := func(times int) {
		s.InjectFaults(func(req *http.Request) apitest.Fault {
			if req.Method == http.MethodPut && times != 0 {
				times--
				s.Put("configmaps", s.Get("configmaps", "raftlease-orders"))
			}
			return apitest.Fault{}
		})
	}
	relabel(3)
	if err := r.Swap(backgroundCtx, cluster.Record{}, newClusterRecord("a")); err != nil {
		t.Errorf("three changes of labels: %v", err)
	}
	relabel(-1)
	if err := r.Swap(backgroundCtx, newClusterRecord("a"), newClusterRecord("b")); err == nil || errors.Is(err, cluster.ErrChanged) {
		t.Errorf("labels that change forever: error %v, want one that is not ErrChanged", err)
	}
}

// A proxy that repeats a write gets a conflict with its own first attempt.
func TestSwap_SentTwiceByAProxy(t *testing.T) {
	s := apitest.New(t)
	s.Put("pods", runningPod("a"))
	r := newRegistry(t, s, "a")
	s.InjectFaults(func(req *http.Request) apitest.Fault { return apitest.Fault{Twice: req.Method != http.MethodGet} })
	for i, step := range [][2]cluster.Record{{{}, newClusterRecord("a")}, {newClusterRecord("a"), newClusterRecord("b")}} {
		if err := r.Swap(backgroundCtx, step[0], step[1]); err != nil {
			t.Errorf("swap %d: error %v, although the swap was executed", i, err)
		}
	}
}

// Another replica replaces the record between the refusal of a repeated write and the read that follows it.
func TestSwap_SentTwiceAndThenReplaced(t *testing.T) {
	s := apitest.New(t)
	all := threeRegistries(t, s)
	mine, theirs := newClusterRecord("a"), newClusterRecord("b")
	mine.Change, theirs.Change = 1, 2
	var written atomic.Bool
	s.InjectFaults(func(req *http.Request) apitest.Fault {
		if req.Method == http.MethodGet && written.Load() {
			s.InjectFaults(nil)
			if err := all[1].Swap(backgroundCtx, mine, theirs); err != nil {
				t.Errorf("the other replica's swap: %v", err)
			}
		}
		written.Store(req.Method != http.MethodGet)
		return apitest.Fault{Twice: req.Method != http.MethodGet}
	})
	if err := all[0].Swap(backgroundCtx, cluster.Record{}, mine); err == nil || errors.Is(err, cluster.ErrChanged) {
		t.Errorf("error %v, want an unknown outcome: the swap was executed and then replaced", err)
	}
	if err := all[0].Swap(backgroundCtx, cluster.Record{}, mine); !errors.Is(err, cluster.ErrChanged) {
		t.Errorf("the retry: error %v, want ErrChanged", err)
	}
}

// Two replicas swap concurrently, and both responses are lost. Each then retries its swap.
func TestSwap_ConcurrentWithLostResponses(t *testing.T) {
	for range 20 {
		s := apitest.New(t)
		all := threeRegistries(t, s)
		s.InjectFaults(func(req *http.Request) apitest.Fault {
			return apitest.Fault{LoseResponse: req.Method != http.MethodGet}
		})
		var wg sync.WaitGroup
		errs := make([]error, 2)
		both := func() {
			for i, name := range []string{"a", "b"} {
				wg.Go(func() { errs[i] = all[i].Swap(backgroundCtx, cluster.Record{}, newClusterRecord(name)) })
			}
			wg.Wait()
		}
		both()
		winner, err := all[2].Load(backgroundCtx)
		if err != nil {
			t.Fatal(err)
		}
		for i, name := range []string{"a", "b"} {
			if won := winner.Equal(newClusterRecord(name)); won && (errs[i] == nil || errors.Is(errs[i], cluster.ErrChanged)) {
				t.Errorf("%s: error %v although its response was lost", name, errs[i])
			}
		}
		s.InjectFaults(nil)
		both()
		if !errors.Is(errs[0], cluster.ErrChanged) || !errors.Is(errs[1], cluster.ErrChanged) {
			t.Errorf("repeated: errors %v, want ErrChanged for both", errs)
		}
		if got, _ := all[2].Load(backgroundCtx); !got.Equal(winner) {
			t.Errorf("repeated: the record changed from %+v to %+v", winner, got)
		}
	}
}

func TestSwap_ReusesCachedVersion(t *testing.T) {
	s := apitest.New(t)
	all := threeRegistries(t, s)
	swap := func(r cluster.Registry, from, to string, want error, wantRequests int32) {
		t.Helper()
		var requests atomic.Int32
		s.InjectFaults(func(*http.Request) apitest.Fault {
			requests.Add(1)
			return apitest.Fault{}
		})
		err := r.Swap(backgroundCtx, newClusterRecord(from), newClusterRecord(to))
		if !errors.Is(err, want) || requests.Load() != wantRequests {
			t.Errorf("from %s to %s: error %v after %d requests, want %v after %d", from, to, err, requests.Load(), want, wantRequests)
		}
	}
	s.Put("configmaps", configMapWith(func(object) {}))
	if err := all[0].Swap(backgroundCtx, cluster.Record{}, newClusterRecord("a")); err != nil {
		t.Fatal(err)
	}
	swap(all[0], "a", "b", nil, 1)
	swap(all[1], "b", "c", nil, 2)
	swap(all[0], "b", "d", cluster.ErrChanged, 2)
	s.Delete("configmaps", "raftlease-orders")
	swap(all[0], "c", "d", cluster.ErrChanged, 2)
}
