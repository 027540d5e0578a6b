//go:build linux

package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// runningPods returns the pods that have not terminated, except those on unreachable machines.
func (s *site) runningPods() []*pod {
	return slices.DeleteFunc(s.kubelet.list(), func(p *pod) bool {
		m := s.machine(p)
		return p.terminated() || (m != nil && !m.reachable())
	})
}

// fetchStatus returns the status of a pod's node.
func fetchStatus(p *pod) (st cluster.Status, err error) {
	if p.Status.PodIP == "" {
		return st, fmt.Errorf("pod %s has no address", p.Metadata.Name)
	}
	body, err := httpGet("http://"+net.JoinHostPort(p.Status.PodIP, httpPort)+"/status", 5*time.Second)
	if err == nil {
		err = json.Unmarshal(body, &st)
	}
	return st, err
}

// clusterView describes a settled cluster.
type clusterView struct {
	id     string
	leader *pod
	voters []*pod
}

// settle waits until the service is healthy, as checkSettled defines it, and returns the state of the cluster. It takes
// no action itself.
func (s *site) settle() (v clusterView) {
	s.t.Helper()
	began := time.Now()
	s.await(fmt.Sprint(s.replicas, " healthy replicas"), func() (err error) {
		v, err = s.checkSettled(began)
		return err
	})
	return v
}

// checkSettled returns an error unless the service is healthy: the rollout is complete, all pods agree on a leader and
// on each other's addresses, the voters are in as many machines and zones as possible, and the poller job has done work
// after the time since.
func (s *site) checkSettled(since time.Time) (v clusterView, err error) {
	pods := s.runningPods()
	for _, p := range pods {
		if !p.ready() || p.Metadata.DeletionTimestamp != "" {
			return v, fmt.Errorf("pod %s is not ready, or terminating", p.Metadata.Name)
		}
	}
	if len(pods) != s.replicas {
		return v, fmt.Errorf("%d pods are running", len(pods))
	}
	if s.replicas == 0 {
		return v, nil
	}
	if err := errors.Join(s.checkPolledSince(since), s.checkRolledOut()); err != nil {
		return v, err
	}
	for i, p := range pods {
		own, err := viewOf(p, pods)
		if err != nil {
			return v, fmt.Errorf("pod %s: %w", p.Metadata.Name, err)
		}
		if i > 0 && (own.id != v.id || own.leader != v.leader || !slices.Equal(own.voters, v.voters)) {
			return v, fmt.Errorf("pods %s and %s disagree on the cluster, its leader or its voters", pods[0].Metadata.Name, p.Metadata.Name)
		}
		v = own
	}
	want := 1
	if s.replicas >= 3 {
		want = 3
	}
	if len(v.voters) != want {
		return v, fmt.Errorf("%d voters, want %d", len(v.voters), want)
	}
	for domain, of := range map[string]func(*pod) string{
		"machines": func(p *pod) string { return p.Spec.NodeName },
		"zones":    func(p *pod) string { return s.machine(p).zone },
	} {
		if got, possible := countDistinct(v.voters, of), min(want, countDistinct(pods, of)); got < possible {
			return v, fmt.Errorf("the voters are in %d %s, and %d are possible", got, domain, possible)
		}
	}
	return v, nil
}

// viewOf returns the cluster as one pod sees it. Every pod must be a member, and every voter one of the pods.
func viewOf(p *pod, pods []*pod) (clusterView, error) {
	st, err := fetchStatus(p)
	if err != nil {
		return clusterView{}, err
	}
	v := clusterView{id: st.Cluster}
	for _, other := range pods {
		address := net.JoinHostPort(other.Status.PodIP, nodePort)
		i := slices.IndexFunc(st.Members, func(m cluster.Member) bool { return m.ID == other.Metadata.Name && m.Address == address })
		if i < 0 {
			return v, fmt.Errorf("no member %s at %s", other.Metadata.Name, address)
		}
		if st.Members[i].Voter {
			v.voters = append(v.voters, other)
		}
		if st.Members[i].Leader {
			v.leader = other
		}
		st.Members = slices.Delete(st.Members, i, i+1)
	}
	if v.leader == nil || slices.ContainsFunc(st.Members, func(m cluster.Member) bool { return m.Voter }) {
		return v, errors.New("the leader or a voter is not running")
	}
	return v, nil
}

func countDistinct(pods []*pod, key func(*pod) string) int {
	seen := map[string]bool{}
	for _, p := range pods {
		seen[key(p)] = true
	}
	return len(seen)
}

func (s *site) checkRolledOut() error {
	var w struct {
		Metadata struct{ Generation int }
		Status   struct{ ObservedGeneration, Replicas, UpdatedReplicas, ReadyReplicas int }
	}
	if err := lab.call(http.MethodGet, s.workloadsPath()+"/orders", nil, &w); err != nil {
		return err
	}
	if st := w.Status; st.ObservedGeneration != w.Metadata.Generation || st.Replicas != s.replicas || st.UpdatedReplicas != s.replicas || st.ReadyReplicas != s.replicas {
		return fmt.Errorf("the rollout is at %+v", st)
	}
	return nil
}

func (s *site) checkPolledSince(since time.Time) error {
	if at, _ := s.oracle.lastPoll(); at.Before(since) {
		return fmt.Errorf("the poller last worked at %s", at.Format(timeOfDayLayout))
	}
	return nil
}

// awaitPoller waits until the example's poller job does work in a pod whose machine is reachable, and returns that pod.
func (s *site) awaitPoller() (holder *pod) {
	s.t.Helper()
	began := time.Now()
	s.await("the poller", func() error {
		at, name := s.oracle.lastPoll()
		for _, holder = range s.runningPods() {
			if holder.Metadata.Name == name && at.After(began) {
				return nil
			}
		}
		return fmt.Errorf("it last worked at %s in pod %s", at.Format(timeOfDayLayout), name)
	})
	return holder
}

// describe lists the pods and what their nodes know, for a failure message.
func (s *site) describe() string {
	var text strings.Builder
	for _, p := range s.kubelet.list() {
		fmt.Fprintf(&text, "%s on %s at %s: %s ready=%v deleted=%q\n",
			p.Metadata.Name, p.Spec.NodeName, p.Status.PodIP, p.Status.Phase, p.ready(), p.Metadata.DeletionTimestamp)
		if m := s.machine(p); p.terminated() || m == nil || !m.reachable() {
			continue
		}
		st, err := fetchStatus(p)
		fmt.Fprintf(&text, "\t%s of cluster %q, term %d, waiting %q, error %v\n", st.State, st.Cluster, st.Term, st.Waiting, err)
		for _, m := range st.Members {
			if m.Voter || len(st.Members) <= 6 {
				fmt.Fprintf(&text, "\t\t%s at %q voter=%v leader=%v\n", m.ID, m.Address, m.Voter, m.Leader)
			}
		}
	}
	return text.String()
}
