package membership

import (
	"slices"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/test/nodetest"
	"github.com/raftlease/raftlease/transport/memnet"
)

// onPlatform lives with a registry, while events come and go.
func (y *year) onPlatform() error {
	for range 1 + y.rng.IntN(4) {
		y.add()
	}
	events := []struct {
		name    string
		happens func(y *year)
	}{
		{"scale", (*year).scale},
		{"rolling update", (*year).update},
		{"restart", (*year).restartOne},
		{"disk lost", (*year).loseDisk},
		{"all at once", (*year).allAtOnce},
		{"registry away or slow", (*year).disturbRegistry},
		{"network cut", (*year).cutNetwork},
		{"mended", (*year).mend},
	}
	for range 5 + y.rng.IntN(15) {
		y.pause([]time.Duration{time.Second, 4 * time.Second, 20 * time.Second}[y.rng.IntN(3)])
		e := events[y.rng.IntN(len(events))]
		y.tell("%s", e.name)
		e.happens(y)
	}
	time.Sleep(20 * time.Second)
	y.tell("mended for good")
	y.mend()
	// All disks may be lost: the next cluster waits for the longest ttl.
	return y.ready(80 * time.Second)
}

func (y *year) pause(most time.Duration) { time.Sleep(time.Duration(y.rng.Int64N(int64(most)))) }

func (y *year) coin() bool { return y.rng.IntN(2) == 0 }

func (y *year) one() *pod { return y.pods[y.rng.IntN(len(y.pods))] }

func (y *year) scale() {
	size := 1 + 2*y.rng.IntN(3)
	for len(y.pods) < size {
		y.add()
	}
	for len(y.pods) > size {
		y.end(y.one(), false)
	}
}

// update replaces one pod after the other. With a surge the new one comes first.
func (y *year) update() {
	surge := y.coin()
	for _, old := range slices.Clone(y.pods) {
		if !surge {
			y.end(old, false)
		}
		y.started(y.add())
		if surge {
			y.end(old, false)
		}
	}
}

func (y *year) restartOne() { y.restart(y.one(), y.coin(), y.coin()) }

// restart stops a pod that keeps its disk, and may come back at another address.
func (y *year) restart(p *pod, crash, moves bool) {
	s := stop{crash: crash}
	if moves {
		s.then = y.move(p)
	}
	p.stops <- s
}

func (y *year) loseDisk() {
	y.end(y.one(), true)
	y.add()
}

func (y *year) allAtOnce() {
	crash, disks, move := y.coin(), y.coin(), y.coin()
	for _, p := range slices.Clone(y.pods) {
		if disks {
			y.end(p, crash)
			y.add()
		} else {
			y.restart(p, crash, move)
		}
	}
}

func (y *year) disturbRegistry() {
	link := clustertest.Link{Cut: y.coin(), Delay: time.Duration(y.rng.Int64N(int64(3 * time.Second)))}
	all := y.coin()
	y.mu.Lock()
	defer y.mu.Unlock()
	y.disturbed = true
	for _, p := range y.pods {
		if all || y.coin() {
			p.place.SetLink(link)
		}
	}
}

// cutNetwork cuts a pod off from all others, or from some.
func (y *year) cutNetwork() {
	alone, all := y.one(), y.coin()
	y.mu.Lock()
	defer y.mu.Unlock()
	for _, p := range y.pods {
		if p != alone && (all || y.coin()) {
			y.cuts = append(y.cuts, [2]string{alone.host, p.host})
		}
	}
	for _, c := range y.cuts {
		part(y.Replicas, c[0], c[1])
	}
}

func (y *year) mend() {
	y.mu.Lock()
	defer y.mu.Unlock()
	for _, p := range y.pods {
		p.place.SetLink(clustertest.Link{})
	}
	for _, c := range y.cuts {
		y.Network.SetLink(c[0], c[1], memnet.Link{})
		y.Network.SetLink(c[1], c[0], memnet.Link{})
	}
	y.cuts, y.disturbed = nil, false
}

// withFounders lives on six hosts with a list of founders, which changes as
// cluster.Founders allows.
func (y *year) withFounders() error {
	hosts := []string{"p1:7400", "p2:7400", "p3:7400", "p4:7400", "p5:7400", "p6:7400"}
	y.shuffle(hosts)
	founders := 1 + y.rng.IntN(5) // the first of hosts
	for range hosts {
		y.add(hosts[:founders]...)
	}
	err := y.ready(nodetest.Patience)
	for range 3 {
		if err != nil {
			break
		}
		leave := y.rng.IntN((founders-1)/2 + 1)
		come := y.rng.IntN(len(hosts) - founders + 1)
		mayLose := founders > 2 && leave == 0
		hosts = slices.Concat(hosts[leave:], hosts[:leave])
		founders += come - leave
		y.shuffle(hosts[:founders])
		y.shuffle(hosts[founders:])
		y.changeList(hosts[:founders], mayLose)
		err = y.ready(nodetest.Patience)
	}
	return err
}

func (y *year) shuffle(hosts []string) {
	y.rng.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
}

// changeList restarts one node after the other with a new list. If it waits for each, one
// of them may lose its disk.
func (y *year) changeList(founders []string, mayLose bool) {
	waits, loses := y.coin(), y.one()
	mayLose = mayLose && waits && y.coin()
	y.tell("founders %v; %s loses its disk: %t", founders, loses.id, mayLose)
	in := raftlease.Founders(founders...)
	for _, i := range y.rng.Perm(len(y.pods)) {
		p, stopped := y.pods[i], make(chan struct{})
		p.stops <- stop{crash: y.rng.IntN(3) == 0, then: func() {
			close(stopped)
			p.cluster = in
			if mayLose && p == loses {
				y.wipe(p)
			}
		}}
		if waits {
			<-stopped
			y.started(p)
		} else {
			y.pause(3 * time.Second)
		}
	}
}
