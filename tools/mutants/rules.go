package main

import "github.com/raftlease/raftlease/tools/overlay"

// mutant leaves out one rule of docs/DESIGN.md, section 8.
type mutant struct {
	rule int

	// faults are the kinds that bring the missing rule to light soonest in simulated
	// clusters; empty for all kinds.
	faults string
	// test is run instead of simulated clusters, which would need hundreds of runs or
	// more to notice this one. It is in room.
	test, room string

	patches []overlay.Patch
}

// where is the room of the tests.
func (m mutant) where() string {
	if m.test == "" {
		return "test/cluster"
	}
	return m.room
}

func patch(file, old, new string) overlay.Patch { return overlay.Patch{File: file, Old: old, New: new} }

var mutants = []mutant{
	{rule: 1, faults: "transfer", patches: []overlay.Patch{
		patch("internal/granter/confirm.go", "\t\tfor _, c := range calls {\n", "\t\tcalls, g.unconfirmed = append(calls, g.unconfirmed...), nil\n\t\tfor _, c := range calls {\n"),
	}},
	{rule: 2, patches: []overlay.Patch{
		patch("internal/granter/takeover.go", "s.follow(l, g.began, l.TTL)", "s.follow(l, g.began, 0)"),
	}},
	{rule: 3, patches: []overlay.Patch{
		patch("internal/granter/granter.go", "if term != g.cfg.Term {", "if term > g.cfg.Term {"),
		patch("internal/replica/term.go", "\tf := r.raft.Apply(", "\tif true {\n\t\treturn r.raft.CurrentTerm(), nil\n\t}\n\tf := r.raft.Apply("),
	}},
	{rule: 4, faults: "slow disk,transfer", patches: []overlay.Patch{
		patch("internal/granter/acquire.go", "s.live && !s.ending //", "s.live //"),
		patch("internal/granter/renew.go", "case s.ending:", "case false:"),
		patch("internal/granter/renew.go", " || s.ending {", " {"),
	}},
	// The rule is kept twice, since the deadline moves before the round as well.
	{rule: 5, patches: []overlay.Patch{
		patch("internal/granter/renew.go", "\tif c.TTL <= longestTTL {\n\t\ts.extend(g.cfg.Clock(), c.TTL)\n\t}\n", "\tsent := g.cfg.Clock()\n"),
		patch("internal/granter/renew.go", "!s.is(c.Owner, token) || s.ending {\n\t\t\tc.fail(errChanged) // it was released, broken or expired during the round (rule 5)\n\t\t\treturn\n", "s.is(c.Owner, token) {\n\t\t\ts.extend(sent, c.TTL)\n"),
	}},
	{rule: 6, patches: []overlay.Patch{
		patch("lease/grant.go", "anchor: a, elapsed:", "anchor: AnchorOn(a.clock), elapsed:"),
	}},
	{rule: 7, patches: []overlay.Patch{
		patch("lease/grant.go", "const MaxDrift = 0.001", "const MaxDrift = 0"),
	}},
	// As on systems whose first clock stands still in a suspend.
	{rule: 8, patches: []overlay.Patch{
		patch("internal/clock/holder.go", "r.Boot-earlier.Boot, r.Wall-earlier.Wall,", "r.Boot-earlier.Boot,"),
	}},
	{rule: 9, faults: "slow disk", patches: []overlay.Patch{
		patch("internal/state/apply.go", "if l.is(e.Token) && l.Revision == e.Revision {", "if l.held() {"),
	}},
	{rule: 10, patches: []overlay.Patch{
		patch("internal/state/apply.go", " && l.Revision == e.Revision {", " {"),
		patch("internal/granter/renew.go", "if c.TTL <= longestTTL {", "if c.TTL <= s.recorded {"),
	}},
	{rule: 11, test: "TestGrant_OnceLostForEverLost", room: "lease", patches: []overlay.Patch{
		patch("lease/grant.go", "if now <= seen {", "if false {"),
		patch("lease/tenure.go", "if t.over != nil {\n\t\treturn 0,", "if false {\n\t\treturn 0,"),
		patch("lease/tenure.go", "case over != nil:\n", "case false:\n"),
	}},
	{rule: 12, test: "TestGranter_DeposedLeaderExpiresNothing", room: "internal/granter", patches: []overlay.Patch{
		patch("internal/granter/expire.go", "due = append(due, s)", "s.free()\n\t\t\tg.offer(s)"),
	}},
	// The rule matters only when a goroutine is held up between deciding and
	// appending, as may happen on a busy machine at any time. So it is held up.
	{rule: 13, faults: "transfer", patches: []overlay.Patch{
		patch("internal/state/apply.go", "c.Kind != KindEpoch {", "c.Kind != KindEpoch && c.Kind != KindExpire {"),
		patch("internal/granter/granter.go", "if e.Term != term {", "if false {"),
		patch("internal/granter/proposer.go", "\t\"sync\"\n", "\t\"math/rand/v2\"\n\t\"sync\"\n\t\"time\"\n"),
		patch("internal/granter/proposer.go", "\t\t\tdata := state.EncodeEntry(", "\t\t\ttime.Sleep(rand.N(2 * time.Second))\n\t\t\tdata := state.EncodeEntry("),
	}},
	{rule: 14, test: "TestRound_Confirm", room: "internal/replica", patches: []overlay.Patch{
		patch("internal/replica/confirm.go", "case s.Suffrage != raft.Voter:", "case false:"),
	}},
	{rule: 15, test: "TestRunLoop_AfterAnUnansweredRelease", room: "lease", patches: []overlay.Patch{
		patch("lease/acquire.go", "case err == nil && g.Token == a.last:", "case false:"),
	}},
	{rule: 16, patches: []overlay.Patch{
		patch("internal/granter/renew.go", "if c.TTL > s.recorded {", "if false {"),
	}},
	{rule: 17, test: "TestAcquire_SameOwnerKeepsTokenAndLongerTTL", room: "internal/state", patches: []overlay.Patch{
		patch("internal/state/apply.go", "\tcase old.held():\n\t\tl := *old\n\t\tl.TTL, l.Revision = max(l.TTL, c.TTL), index\n", "\tcase old.held():\n\t\tl := *old\n\t\tl.TTL, l.Revision = c.TTL, index\n"),
		patch("internal/state/apply.go", "\n\tl.TTL, l.Revision = max(l.TTL, c.TTL), index\n", "\n\tl.TTL, l.Revision = c.TTL, index\n"),
	}},
	{rule: 18, test: "TestRun_AfterAnUnansweredGiveBack", room: "lease", patches: []overlay.Patch{
		patch("lease/job.go", "return name + \"/\" + rand.Text()[:8]", "return name + rand.Text()[:0]"),
	}},
	{rule: 19, test: "TestSuccessor_BeginsWhenTheOldProcessHasEnded", room: "test/cluster/sim", patches: []overlay.Patch{
		patch("internal/raftstore/claim.go", "if time.Now().Before(s.claim.from) {", "if false {"),
	}},
	{rule: 20, test: "TestTransport_SkipsOnlyAppendsWithoutEntries", room: "internal/replica", patches: []overlay.Patch{
		patch("internal/replica/idle.go", "if len(req.Entries) > 0 || t.stored", "if t.stored"),
	}},
	{rule: 21, test: "TestTransport_ForgettingTheLeaderCommitsNothing", room: "internal/replica", patches: []overlay.Patch{
		patch("internal/replica/election.go", "anonymous, Term: term}", "anonymous, Term: term, LeaderCommitIndex: t.r.raft.LastIndex()}"),
	}},
	{rule: 22, test: "TestAvailability_AfterAStall", room: "test/cluster/sim", patches: []overlay.Patch{
		patch("internal/failover/silence.go", "d.cfg.Lag.Allowance(timerDelay)", "max(d.cfg.Lag.OwnExtra(), d.cfg.Lag.Allowance(timerDelay))"),
	}},
	{rule: 23, test: "TestDetector_NeedsAMajority", room: "internal/failover", patches: []overlay.Patch{
		patch("internal/failover/campaign.go", "if !sleep(ctx, pause) {", "if !sleep(ctx, pause) || !granted {"),
	}},
	{rule: 24, test: "TestAvailability_ConnectionResets", room: "test/cluster/sim", patches: []overlay.Patch{
		patch("internal/failover/crash.go", "shortcut && graceLeft <= 0", "shortcut"),
	}},
	{rule: 25, test: "TestAvailability_ConnectionResets", room: "test/cluster/sim", patches: []overlay.Patch{
		patch("internal/failover/crash.go", "time.Now().Add(falseAlarmPause)", "time.Time{}"),
	}},
	{rule: 26, test: "TestAvailability_LargePacketsLost", room: "test/cluster/sim", patches: []overlay.Patch{
		patch("internal/failover/probe.go", "d.setUnreachable(id, term, true)", "continue"),
	}},
}
