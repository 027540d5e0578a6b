package membership

// This file tests what docs/guides/embedding.md says about devices.

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Machines from one image share a host name. removeMachine removes only the dead one, in a replacement and in the shrink.
func TestEmbedding_MachinesShareAHostName(t *testing.T) {
	asProduct(t, "", func(p *product) {
		p.hostName = "board"
		for _, step := range []struct{ script, running, dead string }{
			{"list abc abc;start abc", "abc", ""},
			{"stop c;wait 20;list abn abn;start n;restart ab", "abn", "c"},
			{"list an abn;restart abn;wait 10;list a abn;restart abn;wait 10;stop bn", "a", "bn"},
		} {
			p.play(step.script + ";wait 15")
			for wrong := range strings.SplitSeq("board,,"+foundersOf(step.running), ",") {
				if removeMachine(p.T.Context(), p.Nodes["a"], wrong) == nil {
					p.T.Fatalf("%s: %q was removed", step.script, wrong)
				}
			}
			for id := range strings.SplitSeq(step.dead, "") {
				p.must(removeMachine(p.T.Context(), p.Nodes["a"], id+":7400"))
			}
			p.wait(10)
			if members := p.Nodes["a"].Status().Members; p.problems("a") != "" || len(members) != len(step.running) {
				p.T.Fatalf("%s: a reports %q, and has the members %v", step.script, p.problems("a"), members)
			}
		}
	})
}

// A machine that is cut off shows the healthy ones as down. It must not remove one of them when the partition ends.
func TestEmbedding_CutOffMachineRemovesNobody(t *testing.T) {
	asProduct(t, "", func(p *product) {
		p.play("list abc abc;start abc;write")
		p.isolate("a", true)
		p.wait(20)
		if got := p.problems("a"); !strings.Contains(got, "b at b:7400 is down") {
			p.T.Fatalf("a reports %q", got)
		}
		removed, node := make(chan error, 1), p.Nodes["a"]
		go func() { removed <- removeMachine(p.T.Context(), node, "b:7400") }()
		p.wait(5)
		p.isolate("a", false)
		if <-removed == nil {
			p.T.Error("a has removed the healthy machine b")
		}
		p.settle("after the partition")
	})
}

// Most machines, or all, get other addresses at once.
func TestEmbedding_AddressesChangeAtOnce(t *testing.T) {
	for _, script := range []string{"move a n;move b s;list cns cns;start cns", "move a n;move b s;move c t;list nst nst;start nst"} {
		asProduct(t, "", func(p *product) {
			p.play("list abc abc;start abc;write;stop abc;" + script)
			p.settle(script)
		})
	}
}

// All machines lose power at the same moment, so none releases the job's lease.
func TestEmbedding_JobResumesAfterAPowerCut(t *testing.T) {
	for list, machines := range map[string]string{"-": "a", "abc": "abc"} {
		asProduct(t, "", func(p *product) {
			p.play("list " + list + " " + machines + ";start " + machines + ";write")
			p.settle("before the power cut")
			for id := range strings.SplitSeq(machines, "") {
				p.must(os.CopyFS(filepath.Join(p.Dir, id+".cut"), os.DirFS(filepath.Join(p.Dir, id))))
				p.isolate(id, true) // or the orderly stop below would hand the job to another machine
			}
			p.play("stop " + machines + ";wait 60;wipe " + machines)
			for id := range strings.SplitSeq(machines, "") {
				p.isolate(id, false)
				p.play("move " + id + ".cut " + id + ";start " + id)
			}
			began := time.Now()
			for p.polling() == "" && time.Since(began) < time.Minute {
				p.wait(1)
			}
			if took := time.Since(began); took < 24*time.Second || took > 28*time.Second {
				p.T.Errorf("on the machines %s, the job resumed after %v, want about 25 s", machines, took)
			}
		})
	}
}

// G2: a cluster forms in 1970, and its tokens keep rising when the clock is set. A repair on a machine that is back in
// 1970 waits, and continues when its clock is corrected.
func TestEmbedding_ClockStartsIn1970(t *testing.T) {
	asProduct(t, "", func(p *product) {
		resetClock := func() { p.clockOff.Store(int64(time.Until(time.Unix(10, 0)))) }
		resetClock()
		p.play("list abc abc;start abc;write")
		p.settle("in 1970")
		p.clockOff.Store(0)
		p.play("stop abc;wipe bc")
		p.must(repair(p.settings("a"), ""))
		p.play("start abc")
		p.settle("repaired with the right date")

		p.play("stop abc;wipe bc")
		resetClock()
		p.must(repair(p.settings("a"), ""))
		p.play("start abc;wait 90")
		if got := p.problems("a"); p.polling() != "" || !strings.Contains(got, "ahead of this host's clock") {
			p.T.Errorf("back in 1970, %q polls, and a reports %q", p.polling(), got)
		}
		p.clockOff.Store(0)
		p.settle("the clock is corrected")
	})
}

// The guide's remedy for a new machine that was started with Single. The tokens rise above those of both clusters.
func TestEmbedding_NewMachineStartedAsSingle(t *testing.T) {
	asProduct(t, "", func(p *product) {
		p.play("list - ab;start a;write;stop a;wait 5;start b;wait 10;stop b;wipe b;list abc abc")
		p.must(repair(p.settings("a"), ""))
		p.play("start abc")
		p.settle("repaired from the first machine")
	})
}
