package burst

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/internal/testkit/relay"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/external/rehearsal/rig"
)

const (
	faultDuration   = lease.DefaultTTL + 3*time.Second // the leases of a replica that is cut off expire
	tableCommitTime = 2200 * time.Millisecond          // as with a synchronous standby that lags
	raftCommitTime  = 300 * time.Millisecond           // short enough for the leader to stay
	reconnectTime   = 600 * time.Millisecond           // after a failover
)

// faults has a function for each fault, which returns when the fault has ended. busy is a replica that is starting runs.
var faults = map[string]func(tr *trial, busy int){
	"none": func(*trial, int) {},
	"stop": func(tr *trial, busy int) {
		tr.Stop(busy)
		tr.startReplica(busy)
	},
	"kill": func(tr *trial, busy int) {
		tr.Running[busy].Kill()
		tr.startReplica(busy)
	},
	"outage": func(tr *trial, _ int) { tr.disturbProxies((*proxy).refuse) },
	"silent": func(tr *trial, _ int) { tr.disturbProxies((*proxy).silence) },
	"failover": func(tr *trial, _ int) {
		time.Sleep(time.Until(tr.program.Due) + loneCheckpointAt - 300*time.Millisecond)
		tr.proxies[0].failOver()
	},
	"slow": func(tr *trial, _ int) {
		if tr.db == nil {
			tr.disturbProxies((*proxy).delay)
		} else {
			tr.delayTableCommits()
		}
	},
}

// disturbProxies applies a fault to all proxies for faultDuration.
func (tr *trial) disturbProxies(begin func(*proxy) (end func())) {
	for _, p := range tr.proxies {
		end := begin(p)
		defer end()
	}
	time.Sleep(faultDuration)
}

// delayTableCommits makes each transaction that writes take tableCommitTime, for faultDuration. Reads stay fast.
func (tr *trial) delayTableCommits() {
	_, err := tr.db.Exec(fmt.Sprintf(`
		CREATE FUNCTION delay() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			PERFORM pg_sleep_until(least(now() + interval '%d ms', to_timestamp(%d)));
			RETURN NULL;
		END $$;
		CREATE CONSTRAINT TRIGGER delay AFTER INSERT OR UPDATE ON raftlease INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION delay()`,
		tableCommitTime.Milliseconds(), time.Now().Add(faultDuration).Unix()))
	rig.Must(tr.T, err)
	time.Sleep(faultDuration)
}

// proxy carries the connections of all replicas to the database, or to one node.
type proxy struct {
	t    *testing.T
	addr string
	dial func(context.Context) (net.Conn, error)

	listener net.Listener
	relay    *relay.Relay
	traffic  *relay.Direction // controls both directions
}

func startProxy(t *testing.T, network, target string) *proxy {
	p := &proxy{t: t, addr: loopback.Addr(t), dial: func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, target)
	}}
	p.listen()
	return p
}

// listen starts a new relay for the connections that arrive from now on. It waits for the port, because a replica
// that another trial is starting has a copy of the closed listener between its fork and its exec.
func (p *proxy) listen() {
	var err error
	poll.Every(time.Millisecond, 10*time.Second)(p.t, "the proxy's port is free", func() bool {
		p.listener, err = net.Listen("tcp", p.addr)
		return err == nil
	}, func() { p.t.Log(err) })
	p.traffic = &relay.Direction{}
	p.relay = relay.Start(p.listener, p.dial, p.traffic, p.traffic)
	p.t.Cleanup(p.relay.Close)
}

// refuse closes all connections, and refuses new ones.
func (p *proxy) refuse() (end func()) {
	p.relay.Close()
	return p.listen
}

// silence blocks the open connections, and closes them at the end. New connections work.
func (p *proxy) silence() (end func()) {
	silent := p.relay
	p.traffic.Cut(true)
	rig.Must(p.t, p.listener.Close())
	p.listen()
	return silent.Close
}

// failOver blocks the open connections for good. A new connection takes reconnectTime.
func (p *proxy) failOver() {
	dial := p.dial
	p.dial = func(ctx context.Context) (net.Conn, error) {
		time.Sleep(reconnectTime)
		return dial(ctx)
	}
	p.silence()
}

// delay makes a round trip take raftCommitTime.
func (p *proxy) delay() (end func()) {
	p.traffic.Delay(raftCommitTime / 2)
	return func() { p.traffic.Delay(0) }
}
