package membership

import (
	"slices"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/test/kit/nodetest"
	"github.com/raftlease/raftlease/transport/memnet"
)

// runWithRegistry applies random events to a service that uses a registry.
func (y *yearSim) runWithRegistry() error {
	for range 1 + y.rng.IntN(4) {
		y.addPod()
	}
	events := []struct {
		name  string
		apply func(y *yearSim)
	}{
		{"scale", (*yearSim).scaleToRandomSize},
		{"rolling update", (*yearSim).rollingUpdate},
		{"restart", (*yearSim).restartOne},
		{"disk lost", (*yearSim).loseDisk},
		{"all at once", (*yearSim).restartOrReplaceAll},
		{"registry unavailable or slow", (*yearSim).disturbRegistry},
		{"network cut", (*yearSim).cutNetwork},
		{"faults repaired", (*yearSim).repairFaults},
	}
	for range 5 + y.rng.IntN(15) {
		y.sleepUpTo([]time.Duration{time.Second, 4 * time.Second, 20 * time.Second}[y.rng.IntN(3)])
		e := events[y.rng.IntN(len(events))]
		y.logf("%s", e.name)
		e.apply(y)
	}
	time.Sleep(20 * time.Second)
	y.logf("all faults repaired permanently")
	y.repairFaults()
	// All disks may have been lost, and the next cluster then waits for the longest TTL.
	return y.awaitReady(80 * time.Second)
}

func (y *yearSim) sleepUpTo(limit time.Duration) {
	time.Sleep(time.Duration(y.rng.Int64N(int64(limit))))
}

func (y *yearSim) flipCoin() bool { return y.rng.IntN(2) == 0 }

func (y *yearSim) randomPod() *pod { return y.pods[y.rng.IntN(len(y.pods))] }

func (y *yearSim) scaleToRandomSize() {
	size := 1 + 2*y.rng.IntN(3)
	for len(y.pods) < size {
		y.addPod()
	}
	for len(y.pods) > size {
		y.deletePod(y.randomPod(), false)
	}
}

// rollingUpdate replaces the pods one by one. With a surge, each new pod starts before the old one stops.
func (y *yearSim) rollingUpdate() {
	surge := y.flipCoin()
	for _, old := range slices.Clone(y.pods) {
		if !surge {
			y.deletePod(old, false)
		}
		y.awaitStarted(y.addPod())
		if surge {
			y.deletePod(old, false)
		}
	}
}

func (y *yearSim) restartOne() { y.restart(y.randomPod(), y.flipCoin(), y.flipCoin()) }

// restart restarts a pod with its disk, possibly at a new address.
func (y *yearSim) restart(p *pod, crash, moves bool) {
	s := stopRequest{crash: crash}
	if moves {
		s.beforeRestart = y.prepareMove(p)
	}
	p.stopRequests <- s
}

func (y *yearSim) loseDisk() {
	y.deletePod(y.randomPod(), true)
	y.addPod()
}

func (y *yearSim) restartOrReplaceAll() {
	crash, disks, move := y.flipCoin(), y.flipCoin(), y.flipCoin()
	for _, p := range slices.Clone(y.pods) {
		if disks {
			y.deletePod(p, crash)
			y.addPod()
		} else {
			y.restart(p, crash, move)
		}
	}
}

func (y *yearSim) disturbRegistry() {
	link := clustertest.Link{Cut: y.flipCoin(), Delay: time.Duration(y.rng.Int64N(int64(3 * time.Second)))}
	all := y.flipCoin()
	y.mu.Lock()
	defer y.mu.Unlock()
	y.registryFaulty = true
	for _, p := range y.pods {
		if all || y.flipCoin() {
			p.place.SetLink(link)
		}
	}
}

// cutNetwork partitions a pod from all other pods, or from some.
func (y *yearSim) cutNetwork() {
	alone, all := y.randomPod(), y.flipCoin()
	y.mu.Lock()
	defer y.mu.Unlock()
	for _, p := range y.pods {
		if p != alone && (all || y.flipCoin()) {
			y.partitionedPairs = append(y.partitionedPairs, [2]string{alone.host, p.host})
		}
	}
	for _, c := range y.partitionedPairs {
		partition(y.Replicas, c[0], c[1])
	}
}

func (y *yearSim) repairFaults() {
	y.mu.Lock()
	defer y.mu.Unlock()
	for _, p := range y.pods {
		p.place.SetLink(clustertest.Link{})
	}
	for _, c := range y.partitionedPairs {
		y.Network.SetLink(c[0], c[1], memnet.Link{})
		y.Network.SetLink(c[1], c[0], memnet.Link{})
	}
	y.partitionedPairs, y.registryFaulty = nil, false
}

// runWithFounders runs a service on six hosts with a list of founders, which changes as cluster.Founders allows.
func (y *yearSim) runWithFounders() error {
	hosts := []string{"p1:7400", "p2:7400", "p3:7400", "p4:7400", "p5:7400", "p6:7400"}
	y.shuffle(hosts)
	founders := 1 + y.rng.IntN(5) // the list is hosts[:founders]
	for range hosts {
		y.addPod(hosts[:founders]...)
	}
	err := y.awaitReady(nodetest.WaitTimeout)
	for range 3 {
		if err != nil {
			break
		}
		removed := y.rng.IntN((founders-1)/2 + 1)
		added := y.rng.IntN(len(hosts) - founders + 1)
		mayLose := founders > 2 && removed == 0
		hosts = slices.Concat(hosts[removed:], hosts[:removed])
		founders += added - removed
		y.shuffle(hosts[:founders])
		y.shuffle(hosts[founders:])
		y.changeFounders(hosts[:founders], mayLose)
		err = y.awaitReady(nodetest.WaitTimeout)
	}
	return err
}

func (y *yearSim) shuffle(hosts []string) {
	y.rng.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
}

// changeFounders restarts the nodes one by one with a new list of founders. It decides at random whether to wait for
// each node to start. If it waits and mayLose is true, one node may also lose its disk.
func (y *yearSim) changeFounders(founders []string, mayLose bool) {
	waits, victim := y.flipCoin(), y.randomPod()
	mayLose = mayLose && waits && y.flipCoin()
	y.logf("founders %v; %s loses its disk: %t", founders, victim.id, mayLose)
	in := raftlease.Founders(founders...)
	for _, i := range y.rng.Perm(len(y.pods)) {
		p, stopped := y.pods[i], make(chan struct{})
		p.stopRequests <- stopRequest{crash: y.rng.IntN(3) == 0, beforeRestart: func() {
			close(stopped)
			p.cluster = in
			if mayLose && p == victim {
				y.wipeDisk(p)
			}
		}}
		if waits {
			<-stopped
			y.awaitStarted(p)
		} else {
			y.sleepUpTo(3 * time.Second)
		}
	}
}
