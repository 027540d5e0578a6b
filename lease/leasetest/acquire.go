package leasetest

import "github.com/raftlease/raftlease/lease"

var acquireCases = []testCase{
	{"G1 a free name is granted", 0, freeNameIsGranted},
	{"G1 a second owner is refused and told who holds the name", 0, secondOwnerIsRefused},
	{"G2 tokens rise across releases", 0, tokensRiseAcrossReleases},
	{"G6 the owner acquires again with the same token", 0, repeatedAcquireKeepsToken},
	{"G3 acquiring again extends the promise", 0, repeatedAcquireExtendsGrant},
	{"G3 acquiring again with a shorter ttl shortens no promise", 0, shorterAcquireKeepsExpiry},
	{"the guarantee is exclusive or eventual", 0, guaranteeIsKnown},
}

func freeNameIsGranted(e *env) {
	for _, s := range e.stores {
		name := e.leaseName("free")
		g := e.acquire(s, name, "a", e.longTTL)
		if err := g.Check(); err != nil {
			e.Errorf("Check of a new grant with a TTL of %v: %v", e.longTTL, err)
		}
		e.release(s, g.Grant)
	}
}

func secondOwnerIsRefused(e *env) {
	g := e.acquire(e.store(0), e.leaseName("held"), "a", e.longTTL)
	for _, s := range e.stores {
		for range 2 { // a refusal changes nothing
			e.assertHeldUntil(s, g, g.sentAt.Add(e.longTTL), e.longTTL)
		}
	}
	if err := g.Check(); err != nil {
		e.Errorf("Check of the holder's grant after another owner was refused: %v", err)
	}
	e.renew(e.store(0), g.Grant, e.longTTL)
}

func tokensRiseAcrossReleases(e *env) {
	var last lease.Grant
	for i := range 12 {
		owner := []string{"a", "a", "b"}[i%3] // includes the same owner twice in a row
		g := e.acquire(e.store(i), e.leaseName("passed on"), owner, e.longTTL)
		e.assertHigherToken(g.Grant, last)
		e.release(e.store(i), g.Grant)
		last = g.Grant
	}
}

func repeatedAcquireKeepsToken(e *env) {
	name := e.leaseName("again")
	first := e.acquire(e.store(0), name, "a", e.longTTL)
	for _, s := range e.stores {
		again := e.acquire(s, name, "a", e.longTTL)
		if again.Token != first.Token {
			e.Errorf("repeated acquire by the holder: token %d, want the live token %d", again.Token, first.Token)
		}
	}
	e.renew(e.store(0), first.Grant, e.longTTL) // both results are the same grant
}

func repeatedAcquireExtendsGrant(e *env) {
	name := e.leaseName("again")
	e.acquire(e.store(0), name, "a", e.longTTL)
	again := e.acquire(e.store(0), name, "a", 2*e.longTTL)
	e.assertHeldUntil(e.store(1), again, again.sentAt.Add(2*e.longTTL), 2*e.longTTL)
}

func shorterAcquireKeepsExpiry(e *env) {
	name := e.leaseName("again")
	first := e.acquire(e.store(0), name, "a", e.longTTL)
	again := e.acquire(e.store(0), name, "a", e.shortTTL)
	e.assertHeldUntil(e.store(1), again, first.sentAt.Add(e.longTTL), e.longTTL)
}

func guaranteeIsKnown(e *env) {
	for _, s := range e.stores {
		if g := s.Guarantee(); g != lease.Exclusive && g != lease.Eventual {
			e.Errorf("guarantee %d, want lease.Exclusive or lease.Eventual", g)
		}
		if s.Guarantee() != e.store(0).Guarantee() {
			e.Errorf("handles of the same store report different guarantees")
		}
	}
}
