package auth

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/nodetest"
	"github.com/raftlease/raftlease/transport/secure"
)

const testRules = `
billing  hold  billing
reports  hold  reports
reports  read  billing/invoices
*        read  public
`

// ruled is a cluster with access rules.
type ruled struct {
	*nodetest.Cluster
	nodesSecret string
}

// inRuled calls f in virtual time, with nodes that are ready.
func inRuled(t *testing.T, ids []string, f func(t *testing.T, c *ruled)) {
	nodetest.InMemory(t, ids, func(t *testing.T, in *nodetest.Cluster) {
		c := &ruled{in, secure.New()}
		c.Secret, c.Rules = c.nodesSecret, filepath.Join(c.Dir, "rules")
		c.write(testRules)
		for _, id := range ids {
			c.Start(id)
		}
		c.Ready()
		f(t, c)
	})
}

func (c *ruled) write(rules string) {
	c.T.Helper()
	if err := os.WriteFile(c.Rules, []byte(rules), 0o600); err != nil {
		c.T.Fatal(err)
	}
}

// as returns a client with that name, "" for none, that knows some nodes.
func (c *ruled) as(name string, nodes ...*raftlease.Node) *client.Client {
	c.T.Helper()
	text, err := secure.For(secure.Peer{Role: secure.Client, Name: name}, c.nodesSecret)
	if err != nil {
		c.T.Fatal(err)
	}
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.Addr())
	}
	return c.ClientWith(text, addrs...)
}

func names(rs []lease.Record) (all []string) {
	for _, r := range rs {
		all = append(all, r.Name)
	}
	return all
}

// What a client may do is decided by the name that it has proved, wherever it asks: a follower
// does not lend it its own rights when it passes the call on to the leader.
func TestRules_WhoMayDoWhat(t *testing.T) {
	inRuled(t, nodetest.ABC, func(t *testing.T, c *ruled) {
		ctx := nodetest.Context(t)
		var held []lease.Grant
		for _, name := range []string{"billing/invoices/1", "billing/rates", "billings", "public/news", "reports/daily"} {
			g, err := c.Leader().Acquire(ctx, name, "the nodes' own", time.Hour) // no rule binds a node
			if err != nil {
				t.Fatal(err)
			}
			held = append(held, g)
		}
		for at, node := range map[string]*raftlease.Node{"leader": c.Leader(), "follower": c.Follower()} {
			for _, who := range []struct {
				name       string
				hold, read []string
			}{
				{"billing", []string{"billing/invoices/1", "billing/rates"}, []string{"public/news"}},
				{"reports", []string{"reports/daily"}, []string{"billing/invoices/1", "public/news"}},
				{"other", nil, []string{"public/news"}},
				{"", nil, []string{"public/news"}},
			} {
				cl := c.as(who.name, node)
				reads := slices.Sorted(slices.Values(slices.Concat(who.hold, who.read)))
				for what, list := range map[string]func() ([]lease.Record, error){
					"list":  func() ([]lease.Record, error) { return cl.List(ctx, "") },
					"stale": func() ([]lease.Record, error) { rs, _, err := cl.ListStale(ctx, ""); return rs, err },
					"history": func() (rs []lease.Record, err error) {
						hs, err := cl.History(ctx, "", 0)
						for _, h := range hs {
							rs = append(rs, lease.Record{Name: h.Name})
						}
						return rs, err
					},
					"watch": func() (rs []lease.Record, err error) {
						err = cl.Watch(ctx, "", 0, func(e lease.Event) error {
							if e.Kind == lease.EventSynced {
								return errShown
							}
							rs = append(rs, e.Record)
							return nil
						})
						if errors.Is(err, errShown) {
							err = nil
						}
						return rs, err
					},
				} {
					if rs, err := list(); err != nil || !slices.Equal(names(rs), reads) {
						t.Errorf("%q at the %s: %s: got %v, %v, want %v", who.name, at, what, names(rs), err, reads)
					}
				}
				for _, g := range held {
					for what, call := range map[string]struct {
						may []string
						do  func() error
					}{
						"get":     {reads, func() error { _, err := cl.Get(ctx, g.Name); return err }},
						"stale":   {reads, func() error { _, _, err := cl.GetStale(ctx, g.Name); return err }},
						"waiters": {reads, func() error { _, err := cl.Waiters(ctx, g.Name); return err }},
						"history": {reads, func() error { _, err := cl.History(ctx, g.Name, 0); return err }},
						"acquire": {who.hold, func() error { _, err := cl.Acquire(ctx, g.Name, g.Owner, nodetest.TTL); return err }},
						"wait":    {who.hold, func() error { _, err := cl.AcquireWait(ctx, g.Name, g.Owner, nodetest.TTL); return err }},
						"together": {who.hold, func() error {
							_, err := cl.AcquireAll(ctx, slices.Compact(append(slices.Clone(who.hold[:min(1, len(who.hold))]), g.Name)), g.Owner, nodetest.TTL)
							return err
						}},
						"renew":   {who.hold, func() error { _, err := cl.Renew(ctx, g, nodetest.TTL); return err }},
						"put":     {who.hold, func() error { return cl.Put(ctx, g, nil) }},
						"release": {who.hold, func() error { return cl.Release(ctx, lease.Grant{Name: g.Name, Owner: g.Owner, Token: g.Token + 100}) }},
						"break":   {nil, func() error { _, err := cl.Break(ctx, g.Name); return err }},
					} {
						err := call.do()
						if may := slices.Contains(call.may, g.Name); may && err != nil || !may && !errors.Is(err, lease.ErrDenied) {
							t.Errorf("%q at the %s: %s %s: got %v, allowed: %v", who.name, at, what, g.Name, err, may)
						}
					}
				}
			}
		}
		operator := c.ClientWith(secretFor(t, secure.Operator, c.nodesSecret), c.Follower().Addr())
		for _, g := range held {
			if r, err := operator.Break(ctx, g.Name); err != nil || r.Token != g.Token { // a client's release did nothing
				t.Errorf("an operator breaks %s: %v, %v", g.Name, r, err)
			}
		}
	})
}

var errShown = errors.New("shown")

// A list goes on behind pages on which there is nothing for its reader.
func TestRules_ListOfManyNames(t *testing.T) {
	inRuled(t, nodetest.ABC[:1], func(t *testing.T, c *ruled) {
		n, ctx := c.Nodes["a"], nodetest.Context(t)
		big := make([]byte, lease.MaxDataLen)
		for i := range 40 { // more than two pages
			name := fmt.Sprintf("billing/%02d", i)
			if i%39 == 0 {
				name = fmt.Sprintf("billing/invoices/%02d", i)
			}
			g, err := n.Acquire(ctx, name, "x", time.Hour)
			if err == nil {
				err = n.Put(ctx, g, big)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if _, err := n.Acquire(ctx, "public", "x", time.Hour); err != nil {
			t.Fatal(err)
		}
		rs, err := c.as("reports", n).List(ctx, "")
		if want := []string{"billing/invoices/00", "billing/invoices/39", "public"}; err != nil || !slices.Equal(names(rs), want) {
			t.Errorf("got %v, %v, want %v", names(rs), err, want)
		}
	})
}

// Changed rules count without a restart, also for who is in line already. With a mistake in the file the
// earlier ones stay, and the status says so.
func TestRules_Change(t *testing.T) {
	inRuled(t, nodetest.ABC[:1], func(t *testing.T, c *ruled) {
		n, ctx := c.Nodes["a"], nodetest.Context(t)
		g, err := n.Acquire(ctx, "billing", "x", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		cl, first := c.as("billing", n), n.Status().Rules
		waits := make(chan error, 1)
		go func() {
			_, err := cl.AcquireWait(ctx, "billing", "y", nodetest.TTL)
			waits <- err
		}()
		c.Eventually("the client waits", func() bool { line, err := n.Waiters(ctx, "billing"); return err == nil && len(line) == 1 })

		c.write("billing holds other")
		c.Eventually("a mistake is told", func() bool { return strings.Contains(n.Status().RulesFault, "line 1") })
		if s, err := cl.Status(ctx, ""); err != nil || s.Rules != first || s.RulesFault == "" || strings.Contains(s.RulesFault, "holds") {
			t.Errorf("got %q, fault %q, %v, want %q and a fault without what is in the file", s.Rules, s.RulesFault, err, first)
		}
		operator := c.ClientWith(secretFor(t, secure.Operator, c.nodesSecret), n.Addr())
		if s, err := operator.Status(ctx, ""); err != nil || !strings.Contains(s.RulesFault, "holds") {
			t.Errorf("an operator is told %q, %v", s.RulesFault, err)
		}
		if _, err := cl.Get(ctx, "billing"); err != nil {
			t.Errorf("a mistake changes the rules: %v", err)
		}

		revoked := time.Now()
		c.write("billing read other")
		if err := <-waits; !errors.Is(err, lease.ErrDenied) || time.Since(revoked) > 4*time.Second { // the file is read twice, a second apart
			t.Errorf("the waiter got %v after %v, want a denial as soon as the rules are reloaded", err, time.Since(revoked))
		}
		if s := n.Status(); s.Rules == first || s.RulesFault != "" {
			t.Errorf("got the status %+v", s)
		}
		if line, err := n.Waiters(ctx, "billing"); err != nil || len(line) > 0 {
			t.Errorf("in line are %v, %v", line, err)
		}
		if _, err := n.Renew(ctx, g, time.Hour); err != nil {
			t.Errorf("the holder lost it: %v", err)
		}
	})
}

func TestRules_EmptyFileDeniesAllClients(t *testing.T) {
	inRuled(t, nodetest.ABC[:1], func(t *testing.T, c *ruled) {
		n, ctx := c.Nodes["a"], nodetest.Context(t)
		billing, before := c.as("billing", n), n.Status().Rules
		g, err := billing.Acquire(ctx, "billing", "x", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		c.write("")
		c.Eventually("the rules are reloaded", func() bool { return n.Status().Rules != before })
		if _, err := billing.Renew(ctx, g, time.Hour); !errors.Is(err, lease.ErrDenied) {
			t.Errorf("Renew returned %v, want a denial", err)
		}
		if all, err := billing.List(ctx, ""); err != nil || len(all) > 0 {
			t.Errorf("List returned %v, %v, want nothing", names(all), err)
		}
		operator := c.ClientWith(secretFor(t, secure.Operator, c.nodesSecret), n.Addr())
		if _, err := operator.Get(ctx, "billing"); err != nil {
			t.Errorf("the operator's Get returned %v", err)
		}
	})
}

// A job goes on to try when a rule was taken away by mistake, tells why, and runs again with it.
func TestRules_JobsOutliveAMistake(t *testing.T) {
	inRuled(t, nodetest.ABC[:1], func(t *testing.T, c *ruled) {
		n := c.Nodes["a"]
		ctx, stop := context.WithCancel(nodetest.Context(t))
		told, began, ended := make(chan error, 100), make(chan struct{}, 100), make(chan error, 1)
		go func() {
			job := lease.Job{Name: "reports", TTL: 2 * time.Second, Events: func(e lease.HoldEvent) {
				if e.Kind == lease.HoldWaiting || e.Kind == lease.HoldJeopardy {
					told <- e.Err
				}
			}}
			ended <- lease.RunLoop(ctx, c.as("reports", n), job, func(ctx context.Context, _ lease.Grant) error {
				began <- struct{}{}
				<-ctx.Done()
				return ctx.Err()
			})
		}()
		<-began
		c.write("billing hold billing")
		for err := range told {
			if errors.Is(err, lease.ErrDenied) {
				break
			}
		}
		c.Eventually("the lease ends", func() bool { _, err := n.Get(ctx, "reports"); return errors.Is(err, lease.ErrNotFound) })
		c.write(testRules)
		<-began
		stop()
		if err := <-ended; err != nil {
			t.Errorf("the loop ended: %v", err)
		}
	})
}

func TestConfig_Rules(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "rules")
	cfg := raftlease.Config{Dir: t.TempDir(), Listen: "127.0.0.1:0", Cluster: raftlease.Alone(), Secret: secure.New(), Rules: path}
	if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), "Rules is ") || !strings.Contains(err.Error(), "no such file") {
		t.Errorf("got %v", err)
	}
	if err := os.WriteFile(path, []byte(testRules), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := cfg.Validate(); err != nil {
		t.Error(err)
	}
	cfg.Secret = ""
	if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), "rules need authenticated clients") {
		t.Errorf("got %v", err)
	}
}
