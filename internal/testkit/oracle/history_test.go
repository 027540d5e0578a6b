package oracle

import (
	"strings"
	"testing"
	"time"
)

const s = time.Second

func putOp(owner string, token uint64, at time.Duration, result Result, data string) Operation {
	return Operation{Name: "x", Kind: Put, Owner: owner, Token: token, Call: at, Return: at, Result: result, Data: data}
}

func getOp(owner string, token uint64, at time.Duration, data string) Operation {
	return Operation{Name: "x", Kind: Get, Owner: owner, Token: token, Call: at, Return: at, Result: Succeeded, Data: data}
}

// A history that violates a guarantee is rejected, and the same history without the violation is accepted.
func TestCheckHistory(t *testing.T) {
	const ttl = 10 * s
	op := func(kind Kind, owner string, token uint64, call, ret time.Duration, result Result) Operation {
		return Operation{Name: "x", Kind: kind, Owner: owner, Token: token, Call: call, Return: ret, ValidFor: ttl, Result: result}
	}
	held := func(owner string, call, ret time.Duration, by string, token uint64) Operation {
		o := op(Acquire, owner, 0, call, ret, Refused)
		o.HolderOwner, o.HolderToken = by, token
		return o
	}
	a1 := op(Acquire, "a", 1, 0, 1*s, Succeeded)
	for _, c := range []struct {
		what string
		ops  []Operation
		ok   bool
	}{
		{"data is gone after an erasure", []Operation{a1, putOp("a", 1, 2*s, Succeeded, "1"), op(Erase, "", 0, 3*s, 3*s, Succeeded), getOp("", 0, 20*s, "")}, true},
		{"data is gone before an erasure", []Operation{a1, putOp("a", 1, 2*s, Succeeded, "1"), getOp("", 0, 20*s, ""), op(Erase, "", 0, 21*s, 21*s, Succeeded)}, false},
		{"an erasure ends a grant early", []Operation{a1, op(Erase, "", 0, 3*s, 3*s, Succeeded), op(Acquire, "b", 2, 4*s, 5*s, Succeeded)}, false},
		{"a token repeats after an erasure", []Operation{a1, op(Erase, "", 0, 3*s, 3*s, Succeeded), op(Acquire, "b", 1, 20*s, 21*s, Succeeded)}, false},
		{"granted and refused", []Operation{a1, held("b", 2*s, 3*s, "a", 1)}, true},
		{"refused for the wrong holder", []Operation{a1, held("b", 2*s, 3*s, "c", 1)}, false},
		{"refused for a token that was never granted", []Operation{a1, held("b", 2*s, 3*s, "a", 2)}, false},
		{"two grants", []Operation{a1, op(Acquire, "b", 2, 2*s, 3*s, Succeeded)}, false},
		{"two grants, one returned when the first may have expired", []Operation{a1, op(Acquire, "b", 2, 2*s, 10*s, Succeeded)}, true},
		{"an early expiry", []Operation{a1, op(Renew, "a", 1, 5*s, 6*s, Succeeded), op(Acquire, "b", 2, 12*s, 14*s, Succeeded)}, false},
		{"written data is read", []Operation{a1, putOp("a", 1, 2*s, Succeeded, "x"), getOp("a", 1, 3*s, "x")}, true},
		{"written data is read after a release", []Operation{a1, putOp("a", 1, 2*s, Succeeded, "x"), op(Release, "a", 1, 3*s, 3*s, Succeeded), getOp("", 0, 4*s, "x")}, true},
		{"written data is lost", []Operation{a1, putOp("a", 1, 2*s, Succeeded, "x"), getOp("a", 1, 3*s, "")}, false},
		{"written data is lost with the grant", []Operation{a1, putOp("a", 1, 2*s, Succeeded, "x"), op(Release, "a", 1, 3*s, 3*s, Succeeded), getOp("", 0, 4*s, "")}, false},
		{"unwritten data is read", []Operation{a1, getOp("a", 1, 3*s, "x")}, false},
		{"a stale token writes", []Operation{a1, op(Release, "a", 1, 2*s, 2*s, Succeeded), putOp("a", 1, 3*s, Succeeded, "x")}, false},
		{"the live token is refused", []Operation{a1, putOp("a", 1, 2*s, Refused, "x")}, false},
		{"a put of unknown outcome was done", []Operation{a1, putOp("a", 1, 2*s, Unknown, "x"), getOp("a", 1, 3*s, "x")}, true},
		{"a put of unknown outcome was not done", []Operation{a1, putOp("a", 1, 2*s, Unknown, "x"), getOp("a", 1, 3*s, "")}, true},
		{"an early expiry beside a call that never returned", []Operation{a1, op(Release, "b", 9, s, Never, Unknown), op(Acquire, "b", 2, 2*s, 3*s, Succeeded)}, false},
		{"an expiry", []Operation{a1, op(Renew, "a", 1, 5*s, 6*s, Succeeded), op(Acquire, "b", 2, 12*s, 15*s, Succeeded)}, true},
		{"a repeated token", []Operation{a1, op(Release, "a", 1, 2*s, 3*s, Succeeded), op(Acquire, "b", 1, 4*s, 5*s, Succeeded)}, false},
		{"a decreasing token", []Operation{op(Acquire, "a", 7, 0, s, Succeeded), op(Release, "a", 7, 2*s, 3*s, Succeeded), op(Acquire, "b", 1, 4*s, 5*s, Succeeded)}, false},
		{"released and granted", []Operation{a1, op(Release, "a", 1, 2*s, 3*s, Succeeded), op(Acquire, "b", 2, 4*s, 5*s, Succeeded)}, true},
		{"a release by another owner frees nothing", []Operation{a1, op(Release, "b", 1, 2*s, 3*s, Succeeded), op(Acquire, "b", 2, 4*s, 5*s, Succeeded)}, false},
		{"a lost grant", []Operation{a1, op(Get, "", 0, 2*s, 3*s, Succeeded)}, false},
		{"a grant that is read", []Operation{a1, op(Get, "a", 1, 2*s, 3*s, Succeeded)}, true},
		{"a grant that was never acquired", []Operation{op(Get, "a", 1, 2*s, 3*s, Succeeded)}, false},
		{"lost before its deadline", []Operation{a1, op(Renew, "a", 1, 2*s, 3*s, Refused)}, false},
		{"lost after its deadline", []Operation{a1, op(Renew, "a", 1, 9*s, 11*s, Refused)}, true},
		{"renewed after it was lost", []Operation{a1, op(Renew, "a", 1, 9*s, 11*s, Refused), op(Renew, "a", 1, 12*s, 13*s, Succeeded)}, false},
		{"the same owner keeps its token", []Operation{a1, op(Acquire, "a", 1, 2*s, 3*s, Succeeded), held("b", 9*s, 11*s, "a", 1)}, true},
		{"the same owner gets another token too early", []Operation{a1, op(Acquire, "a", 2, 2*s, 3*s, Succeeded)}, false},
		{"an acquire of unknown outcome was done", []Operation{op(Acquire, "a", 0, 0, Never, Unknown), held("b", 2*s, 3*s, "a", 1)}, true},
		{"an acquire of unknown outcome has two tokens", []Operation{op(Acquire, "a", 0, 0, Never, Unknown), held("b", 2*s, 3*s, "a", 1), held("c", 4*s, 5*s, "a", 2)}, false},
		{"an acquire of unknown outcome was not done", []Operation{op(Acquire, "a", 0, 0, Never, Unknown), op(Acquire, "b", 1, 2*s, 3*s, Succeeded)}, true},
		{"an acquire that was not executed took effect", []Operation{op(Acquire, "a", 0, 0, s, NotExecuted), held("b", 2*s, 3*s, "a", 1)}, false},
		{"an acquire of unknown outcome returns its token to a later call", []Operation{op(Acquire, "a", 0, 0, Never, Unknown), held("b", 2*s, 3*s, "a", 1), op(Acquire, "a", 1, 4*s, 5*s, Succeeded)}, true},
		{"an abandoned wait does not block the name", []Operation{op(Wait, "a", 0, 0, Never, Unknown), op(Acquire, "b", 2, 2*s, 3*s, Succeeded)}, true},
		{"a call was granted twice and one response was lost", []Operation{op(Wait, "a", 2, 0, 6*s, Succeeded), held("b", 2*s, 3*s, "a", 1)}, true},
		{"a wait was granted twice and both responses were lost", []Operation{op(Wait, "a", 0, 0, Never, Unknown), held("b", 2*s, 3*s, "a", 1), held("b", 4*s, 5*s, "a", 2)}, true},
		{"a wait was granted twice with decreasing tokens", []Operation{op(Wait, "a", 0, 0, Never, Unknown), held("b", 2*s, 3*s, "a", 2), held("b", 4*s, 5*s, "a", 1)}, false},
		{"an abandoned wait was granted and released", []Operation{op(Wait, "a", 0, 0, 3*s, Refused), held("b", 2*s, 4*s, "a", 1), op(Acquire, "b", 2, 5*s, 6*s, Succeeded)}, true},
		{"a wait that was not executed was granted", []Operation{op(Wait, "a", 0, 0, 3*s, NotExecuted), held("b", 2*s, 4*s, "a", 1)}, false},
		{"an abandoned wait displaces a live grant", []Operation{op(Wait, "a", 0, 0, 3*s, Refused), op(Acquire, "b", 1, 1*s, 2*s, Succeeded), held("c", 3*s, 4*s, "a", 2)}, false},
		{"a call was granted and then refused because of a later holder", []Operation{held("a", 0, 6*s, "b", 2), held("c", 2*s, 3*s, "a", 1), op(Wait, "b", 2, 3*s, 5*s, Succeeded)}, true},
		{"a call that was granted, and refused, before it was made", []Operation{held("a", 4*s, 6*s, "b", 2), held("c", 2*s, 3*s, "a", 1), op(Wait, "b", 2, 3*s, 5*s, Succeeded)}, false},
		{"a call that was granted before it was made", []Operation{op(Wait, "a", 2, 4*s, 6*s, Succeeded), held("b", 2*s, 3*s, "a", 1)}, false},
		{"a release of unknown outcome was done", []Operation{a1, op(Release, "a", 1, 2*s, Never, Unknown), op(Acquire, "b", 2, 4*s, 5*s, Succeeded)}, true},
		{"a release of unknown outcome was not done", []Operation{a1, op(Release, "a", 1, 2*s, Never, Unknown), held("b", 4*s, 5*s, "a", 1)}, true},
		{"a release that was not executed took effect", []Operation{a1, op(Release, "a", 1, 2*s, 3*s, NotExecuted), op(Acquire, "b", 2, 4*s, 5*s, Succeeded)}, false},
		{"a renewal of unknown outcome was done", []Operation{a1, op(Renew, "a", 1, 8*s, Never, Unknown), held("b", 15*s, 16*s, "a", 1)}, true},
		{"a renewal that was not executed extends nothing", []Operation{a1, op(Renew, "a", 1, 8*s, 9*s, NotExecuted), op(Acquire, "b", 2, 10*s, 11*s, Succeeded)}, true},
	} {
		t.Run(c.what, func(t *testing.T) {
			for i := range c.ops {
				c.ops[i].Caller = i
			}
			if err := CheckHistory(c.ops, time.Minute); (err == nil) != c.ok {
				t.Errorf("got %v, want accepted = %t", err, c.ok)
			}
		})
	}
}

// The check times out, because the search would try every subset of the 60 reads before it could reject the last
// result.
func TestCheckHistory_TimesOutOnExponentialSearch(t *testing.T) {
	ops := []Operation{getOp("nobody", 1, 2*s, "")}
	for range 60 {
		ops = append(ops, getOp("", 0, s, ""))
	}
	if err := CheckHistory(ops, 20*time.Millisecond); err == nil || !strings.Contains(err.Error(), "undecided") {
		t.Errorf("%v, want undecided", err)
	}
}
