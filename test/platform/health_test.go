package platform

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/transport"
)

// A node that waits for missing voters reports that in its status, its health and its log, with the registry's
// advice.
func TestWaiting_GivesAdvice(t *testing.T) {
	for name, lose := range map[string]func(p *platform) (waiting, missing *pod){
		"the only voter of two replicas is off": func(p *platform) (*pod, *pod) {
			p.addPods(2)
			voter := p.awaitVoters(1)[0]
			time.Sleep(10 * time.Second)
			p.powerOff(voter)
			return p.pods[0], voter
		},
		"one of three disks comes back": func(p *platform) (*pod, *pod) {
			p.addPods(3)
			voters := p.awaitVoters(3)
			time.Sleep(10 * time.Second)
			p.powerOff(voters...)
			voters[0].allowRegistry()
			return p.openNode(voters[0]), voters[1]
		},
		"a new replica finds none of the voters": func(p *platform) (*pod, *pod) {
			p.addPods(3)
			voters := p.awaitVoters(3)
			time.Sleep(10 * time.Second)
			p.powerOff(voters...)
			return p.startPod(), voters[1]
		},
	} {
		t.Run(name, func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p *platform) {
				waiting, missing := lose(p)
				time.Sleep(15 * time.Second)
				for where, text := range map[string]string{"status": waiting.Status().Waiting, "health": fmt.Sprint(waiting.Health()), "log": p.logText()} {
					if !strings.Contains(text, "bring back "+missing.name+"/") || strings.Contains(text, "bring back "+waiting.name+"/") {
						t.Errorf("%s: %s", where, text)
					}
				}
			})
		})
	}
}

func TestWaiting_NoAdviceAboutRunningVoters(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		p.addPods(3)
		p.awaitVoters(3)
		restored := p.createPod()
		p.restore(restored, p.backup())
		p.openNode(restored)
		time.Sleep(15 * time.Second)
		if got := restored.Status().Waiting; !strings.Contains(got, "is running") || strings.Contains(got, "bring back") {
			t.Errorf("a restored node beside a healthy cluster: %s", got)
		}
	})
}

// filteredNetwork is a network on which writes fail for outbound connections that start with the blocked byte.
type filteredNetwork struct {
	transport.Network
	blocks *blocklist
}

type blocklist struct {
	mu        sync.Mutex
	firstByte string
}

func (b *blocklist) set(first string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.firstByte = first
}

func (f filteredNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := f.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &filteredConn{Conn: conn, blocks: f.blocks}, nil
}

type filteredConn struct {
	net.Conn
	blocks    *blocklist
	firstByte string
}

func (c *filteredConn) Write(b []byte) (int, error) {
	c.blocks.mu.Lock()
	if c.firstByte == "" {
		c.firstByte = string(b[:1])
	}
	blocked := c.firstByte == c.blocks.firstByte
	c.blocks.mu.Unlock()
	if blocked {
		return 0, errors.New("blocked")
	}
	return c.Conn.Write(b)
}

// A member that responds to discovery probes is not up unless both its Raft traffic and its lease calls get
// through.
func TestHealth_MemberThatCannotServe(t *testing.T) {
	const raftStream, memberLink = "\x1d", "\x1e"
	for name, c := range map[string]struct {
		atLeader bool
		first    string
		want     string
	}{
		"calls do not reach the leader":        {false, memberLink, "cannot reach its leader"},
		"replication does not reach a standby": {true, raftStream, "cannot replicate"},
	} {
		t.Run(name, func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p *platform) {
				var blocks [2]blocklist
				for i := range blocks {
					p.addPods(1, func(one *pod) { one.host.Network = filteredNetwork{one.host.Network, &blocks[i]} })
				}
				leader, standby, block := p.pods[0], p.pods[1], &blocks[1]
				if c.atLeader {
					block = &blocks[0]
				}
				seen := func() raftlease.Member { return leader.Status().Members[1] }
				block.set(c.first)
				time.Sleep(20 * time.Second)
				for range 50 { // sample the whole interval between two rounds of probes
					if m := seen(); m.Up() || !strings.Contains(m.Problem, c.want) || standby.Health() == nil {
						t.Fatalf("the leader reports %+v, and the member's health is %v", m, standby.Health())
					}
					time.Sleep(100 * time.Millisecond)
				}
				block.set("")
				p.await(standby.Health)
				p.await(func() error {
					if m := seen(); !m.Up() {
						return fmt.Errorf("the leader reports %+v", m)
					}
					return nil
				})
			})
		})
	}
}
