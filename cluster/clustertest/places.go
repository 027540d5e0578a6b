package clustertest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

func testCallsHonorContext(e *caseEnv) {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	r := e.replica(0)
	self, place := e.describeReplica(0, "7400"), retry(e, "get the place", e.placeGetter(0))
	for name, do := range map[string]func(ctx context.Context) error{
		"Find": func(ctx context.Context) error {
			_, err := r.Find(ctx, self)
			return err
		},
		"Load": func(ctx context.Context) error {
			_, err := r.Load(ctx)
			return err
		},
		"Swap": func(ctx context.Context) error { return r.Swap(ctx, cluster.Record{}, newRecord("a")) },
		"Place": func(ctx context.Context) error {
			_, err := r.Place(ctx, self)
			return err
		},
		"Gone": func(ctx context.Context) error {
			_, err := r.Gone(ctx, place)
			return err
		},
		"Leaving": func(ctx context.Context) error {
			_, err := r.Leaving(ctx, self)
			return err
		},
	} {
		begun := time.Now()
		if err := do(ended); !errors.Is(err, context.Canceled) {
			e.Errorf("%s with a cancelled context returned %v, want context.Canceled", name, err)
		}
		if took := time.Since(begun); took > waitTimeout/2 {
			e.Errorf("%s with a cancelled context took %v, want a prompt return", name, took)
		}
	}
}

// describeReplica returns the description of replica i, which listens at port.
func (e *caseEnv) describeReplica(i int, port string) cluster.Replica {
	return cluster.Replica{Node: fmt.Sprint("node ", i), Server: fmt.Sprint("server", i), Dir: e.dir, Address: fmt.Sprintf("10.0.0.%d:%s", i+1, port)}
}

func (e *caseEnv) placeGetter(i int) func(ctx context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		return e.replicas[i].Place(ctx, e.describeReplica(i, "7400"))
	}
}

func testPlacesAreUniqueAndStable(e *caseEnv) {
	var places []string
	for i := range e.replicas {
		place := retry(e, "get the place", e.placeGetter(i))
		if place == "" || slices.Contains(places, place) {
			e.Errorf("Place of replica %d returned %q, want a non-empty value that differs from the other replicas' %q", i, place, places)
		}
		places = append(places, place)
	}
	for i := range e.replicas {
		if again := retry(e, "get the place", e.placeGetter(i)); again != places[i] {
			e.Errorf("Place of replica %d returned %q, want its earlier result %q", i, again, places[i])
		}
	}
}

func testRunningReplicaIsNotGone(e *caseEnv) {
	for i, r := range e.replicas {
		place := retry(e, "get the place", e.placeGetter(i))
		for j, other := range e.replicas {
			if retry(e, "check whether a place is gone", func(ctx context.Context) (bool, error) { return other.Gone(ctx, place) }) {
				e.Errorf("replica %d is running at place %q, but Gone returned true for it on replica %d", i, place, j)
			}
		}
		if retry(e, "check whether the replica is leaving", func(ctx context.Context) (bool, error) { return r.Leaving(ctx, e.describeReplica(i, "7400")) }) {
			e.Errorf("Leaving returned true for running replica %d, want false", i)
		}
	}
}

func testFindReturnsAllReplicas(e *caseEnv) {
	const port = "80"
	find := func(i int) []string {
		return retry(e, "find replicas", func(ctx context.Context) ([]string, error) {
			return e.replicas[i].Find(ctx, e.describeReplica(i, port))
		})
	}
	for i := range e.replicas {
		find(i) // a registry may list only the replicas that have called it
	}
	for i := range e.replicas {
		found := find(i)
		if len(found) < len(e.replicas) {
			e.Errorf("Find on replica %d returned %q, want all %d replicas", i, found, len(e.replicas))
		}
		for _, address := range found {
			if host, p, err := net.SplitHostPort(address); err != nil || host == "" || p != port {
				e.Errorf("Find on replica %d returned %q, want host:%s", i, address, port)
			}
		}
	}
}
