package main

import "github.com/raftlease/raftlease/tools/overlay"

// mutant removes one rule of spec/protocol.md.
type mutant struct {
	rule int

	// faults lists the kinds of simulated faults that expose the missing rule soonest.
	// Empty means all kinds.
	faults string
	// test, in package pkg, runs instead of the simulation if that would need hundreds of runs
	// to detect the mutant.
	test, pkg string

	patches []overlay.Patch
}

// testPackage returns the package whose tests must detect m.
func (m mutant) testPackage() string {
	if m.test == "" {
		return "test/cluster"
	}
	return m.pkg
}

func patch(file, old, new string) overlay.Patch { return overlay.Patch{File: file, Old: old, New: new} }

var mutants = []mutant{
	{rule: 1, faults: "transfer", patches: []overlay.Patch{
		patch("internal/leases/granter/quorum_check.go", "\t\tfor _, c := range calls {\n", "\t\tcalls, g.awaitingQuorum = append(calls, g.awaitingQuorum...), nil\n\t\tfor _, c := range calls {\n"),
	}},
	{rule: 2, patches: []overlay.Patch{
		patch("internal/leases/granter/takeover.go", "s.recordGrant(l, g.takeOverTime, l.TTL)", "s.recordGrant(l, g.takeOverTime, 0)"),
	}},
	{rule: 3, patches: []overlay.Patch{
		patch("internal/leases/granter/granter.go", "if term != g.cfg.Term {", "if term > g.cfg.Term {"),
		patch("internal/consensus/replica/term.go", "\tf := r.raft.Apply(", "\tif true {\n\t\treturn r.raft.CurrentTerm(), nil\n\t}\n\tf := r.raft.Apply("),
	}},
	{rule: 4, faults: "slow disk,transfer", patches: []overlay.Patch{
		patch("internal/leases/granter/acquire.go", "s.live && !s.expiring //", "s.live //"),
		patch("internal/leases/granter/renew.go", "case s.expiring:", "case false:"),
		patch("internal/leases/granter/renew.go", " || s.expiring {", " {"),
	}},
	// The code enforces this rule twice, because the deadline also moves before the quorum check.
	{rule: 5, patches: []overlay.Patch{
		patch("internal/leases/granter/renew.go", "\tif c.TTL <= maxUnrecordedTTL {\n\t\ts.extend(g.cfg.Clock(), c.TTL)\n\t}\n", "\tsent := g.cfg.Clock()\n"),
		patch("internal/leases/granter/renew.go", "!s.hasGrant(c.Owner, token) || s.expiring {\n\t\t\tc.fail(errChanged) // it was released, broken or expired during the check (rule 5)\n\t\t\treturn\n", "s.hasGrant(c.Owner, token) {\n\t\t\ts.extend(sent, c.TTL)\n"),
	}},
	{rule: 6, patches: []overlay.Patch{
		patch("lease/grant.go", "anchor: a, maxElapsed:", "anchor: AnchorOn(a.clock), maxElapsed:"),
	}},
	{rule: 7, patches: []overlay.Patch{
		patch("lease/grant.go", "const MaxDrift = 0.001", "const MaxDrift = 0"),
	}},
	// This simulates a system whose monotonic clock stops during a suspend.
	{rule: 8, patches: []overlay.Patch{
		patch("internal/base/clock/holder.go", "r.Boot-earlier.Boot, r.Wall-earlier.Wall,", "r.Boot-earlier.Boot,"),
	}},
	{rule: 9, faults: "slow disk", patches: []overlay.Patch{
		patch("internal/leases/state/apply.go", "if l.hasToken(e.Token) && l.Revision == e.Revision {", "if l.held() {"),
	}},
	{rule: 10, patches: []overlay.Patch{
		patch("internal/leases/state/apply.go", " && l.Revision == e.Revision {", " {"),
		patch("internal/leases/granter/renew.go", "if c.TTL <= maxUnrecordedTTL {", "if c.TTL <= s.recordedTTL {"),
	}},
	{rule: 11, test: "TestGrant_LossIsFinal", pkg: "lease", patches: []overlay.Patch{
		patch("lease/grant.go", "if now <= seen {", "if false {"),
		patch("lease/tenure.go", "if t.endCause != nil {\n\t\treturn 0,", "if false {\n\t\treturn 0,"),
		patch("lease/tenure.go", "case cause != nil:\n", "case false:\n"),
	}},
	{rule: 12, test: "TestGranter_DeposedLeaderExpiresNothing", pkg: "internal/leases/granter", patches: []overlay.Patch{
		patch("internal/leases/granter/expire.go", "due = append(due, s)", "s.clearGrant()\n\t\t\tg.proposeNextWaiter(s)"),
	}},
	// The rule matters only when a goroutine is delayed between deciding and appending, as
	// can happen on a busy machine. The mutant therefore adds such a delay.
	{rule: 13, faults: "transfer", patches: []overlay.Patch{
		patch("internal/leases/state/apply.go", "c.Kind != KindEpoch {", "c.Kind != KindEpoch && c.Kind != KindExpire {"),
		patch("internal/leases/granter/granter.go", "if e.Term != term {", "if false {"),
		patch("internal/leases/granter/proposer.go", "\t\"sync\"\n", "\t\"math/rand/v2\"\n\t\"sync\"\n\t\"time\"\n"),
		patch("internal/leases/granter/proposer.go", "\t\t\tdata := state.EncodeEntry(", "\t\t\ttime.Sleep(rand.N(2 * time.Second))\n\t\t\tdata := state.EncodeEntry("),
	}},
	{rule: 14, test: "TestQuorumCheck_Confirm", pkg: "internal/consensus/replica", patches: []overlay.Patch{
		patch("internal/consensus/replica/quorum_check.go", "case s.Suffrage != raft.Voter:", "case false:"),
	}},
	{rule: 15, test: "TestRunLoop_LateReleaseSparesTheNextTenure", pkg: "lease", patches: []overlay.Patch{
		patch("lease/acquire.go", "case err == nil && g.Token == a.lastToken:", "case false:"),
	}},
	{rule: 16, patches: []overlay.Patch{
		patch("internal/leases/granter/renew.go", "if c.TTL > s.recordedTTL {", "if false {"),
	}},
	{rule: 17, test: "TestAcquire_SameOwnerKeepsTokenAndLongerTTL", pkg: "internal/leases/state", patches: []overlay.Patch{
		patch("internal/leases/state/apply.go", "\tcase old.held():\n\t\tl := *old\n\t\tl.TTL, l.Revision = max(l.TTL, c.TTL), index\n", "\tcase old.held():\n\t\tl := *old\n\t\tl.TTL, l.Revision = c.TTL, index\n"),
		patch("internal/leases/state/apply.go", "\n\tl.TTL, l.Revision = max(l.TTL, c.TTL), index\n", "\n\tl.TTL, l.Revision = c.TTL, index\n"),
	}},
	{rule: 18, test: "TestRun_LateReleaseSparesTheNextCall", pkg: "lease", patches: []overlay.Patch{
		patch("lease/job.go", "return name + \"/\" + rand.Text()[:8]", "return name + rand.Text()[:0]"),
	}},
	{rule: 19, test: "TestSuccessor_BeginsWhenTheOldProcessHasEnded", pkg: "test/cluster/internal/sim", patches: []overlay.Patch{
		patch("internal/disk/raftstore/claim.go", "if time.Now().Before(s.claim.notBefore) {", "if false {"),
	}},
	{rule: 20, test: "TestTransport_SkipsOnlyAppendsWithoutEntries", pkg: "internal/consensus/raftshim", patches: []overlay.Patch{
		patch("internal/consensus/raftshim/idle.go", "if len(req.Entries) > 0 || t.lastStoredIndex", "if t.lastStoredIndex"),
	}},
	{rule: 21, test: "TestTransport_ForgettingTheLeaderCommitsNothing", pkg: "internal/consensus/raftshim", patches: []overlay.Patch{
		patch("internal/consensus/raftshim/election.go", "anonymousHeader, Term: term}", "anonymousHeader, Term: term, LeaderCommitIndex: t.raft.LastIndex()}"),
	}},
	{rule: 22, test: "TestAvailability_AfterAStall", pkg: "test/cluster/internal/sim", patches: []overlay.Patch{
		patch("internal/consensus/failover/silence.go", "d.cfg.Lag.Allowance(timerDelay)", "max(d.cfg.Lag.OwnExtra(), d.cfg.Lag.Allowance(timerDelay))"),
	}},
	{rule: 23, test: "TestDetector_NeedsAMajority", pkg: "internal/consensus/failover", patches: []overlay.Patch{
		patch("internal/consensus/failover/campaign.go", "if !wait.Sleep(ctx, pause) {", "if !wait.Sleep(ctx, pause) || !granted {"),
	}},
	{rule: 24, test: "TestDetector_ToleratesAShortRefusal", pkg: "internal/consensus/failover", patches: []overlay.Patch{
		patch("internal/consensus/failover/crash.go", "shortcut && graceLeft <= 0", "shortcut"),
	}},
	{rule: 25, test: "TestDetector_IgnoresRefusalsAfterAFalseAlarm", pkg: "internal/consensus/failover", patches: []overlay.Patch{
		patch("internal/consensus/failover/crash.go", "time.Now().Add(falseAlarmPause)", "time.Time{}"),
	}},
	{rule: 26, test: "TestAvailability_LargePacketsLost", pkg: "test/cluster/internal/sim", patches: []overlay.Patch{
		patch("internal/consensus/failover/probe.go", "d.setUnreachable(id, term, true)", "continue"),
	}},
	{rule: 27, test: "TestDetector_FollowsTheRoundTripTime", pkg: "internal/consensus/failover", patches: []overlay.Patch{
		patch("internal/consensus/failover/round_trip.go", "time.Now().Before(p.roundTrips.latestExpiry)", "false"),
	}},
	{rule: 28, test: "TestDetector_PrefersOneOfTwoRivals", pkg: "internal/consensus/failover", patches: []overlay.Patch{
		patch("internal/consensus/failover/prevote.go", "case d.prefersFavorite(candidate, term, log):", "case false:"),
	}},
	{rule: 29, test: "TestDetector_CampaignsAfterTheTimeoutAndRetriesAtRandom", pkg: "internal/consensus/failover", patches: []overlay.Patch{
		patch("internal/consensus/failover/silence.go", "d.backOffCampaign()", ""),
	}},
	{rule: 30, test: "TestAvailability_AfterALongLossOfLargePackets", pkg: "test/cluster/internal/sim", patches: []overlay.Patch{
		patch("internal/consensus/raftshim/append.go", "failures.Add(1) <= maxReportedFailures", "true"),
	}},
	{rule: 31, faults: "slew", patches: []overlay.Patch{
		patch("internal/base/clock/holder.go", " r.Raw-earlier.Raw,", ""),
	}},
	{rule: 32, faults: "slew", patches: []overlay.Patch{
		patch("internal/base/clock/granter.go", "now-c.gained)", "now)"),
	}},
	{rule: 33, test: "TestRun_SlewedTimers", pkg: "lease", patches: []overlay.Patch{
		patch("internal/base/clock/timer.go", "return left - left/8", "return left"),
	}},
	{rule: 34, test: "TestTransport_EndedTermDelaysNoEntry", pkg: "internal/consensus/raftshim", patches: []overlay.Patch{
		patch("internal/consensus/raftshim/follower.go", "latest == nil || latest.term < term", "true"),
	}},
	{rule: 35, test: "TestTransport_SendsNoEntryOfALaterLeader", pkg: "internal/consensus/raftshim", patches: []overlay.Patch{
		patch("internal/consensus/raftshim/append.go", "at that index.\n\t\tif !t.leadsIn(req.Term) {", "at that index.\n\t\tif false {"),
	}},
	{rule: 36, test: "TestOldCopies_TokensRise", pkg: "test/platform", patches: []overlay.Patch{
		patch("internal/membership/record_token_line.go", "if now == 0 || token <= next", "if true || token <= next"),
	}},
	{rule: 37, test: "TestRaise_ReplacedClusterStaysBelow", pkg: "test/platform", patches: []overlay.Patch{
		patch("internal/membership/record_token_line.go", "lineSlowdown = 100", "lineSlowdown = 1"),
	}},
	{rule: 38, test: "TestRaise_SuccessorStartsAbove", pkg: "test/platform", patches: []overlay.Patch{
		patch("internal/membership/record_token_line.go", " || token > k.successorFloor(now)", ""),
	}},
	{rule: 39, test: "TestRaise_IgnoresOneWrongClock", pkg: "test/platform", patches: []overlay.Patch{
		patch("internal/membership/record_token_line.go", "return clocks[(len(clocks)-1)/2]", "return d.cfg.clockToken()"),
	}},
	{rule: 40, test: "TestEmptyDisks_MakeNoSecondHolder", pkg: "test/platform", patches: []overlay.Patch{
		patch("internal/membership/membership_grant_delay.go", "return lease.DefaultTTL", "return 0"),
	}},
	{rule: 41, test: "TestEmptyCluster_DoesNotServeBesideTheData", pkg: "test/membership", patches: []overlay.Patch{
		patch("internal/membership/membership_probe.go", "resp.Unstarted && from.LastIndex > 0", "false"),
	}},
	{rule: 42, test: "TestEmptiedTable_NewNodeJoins", pkg: "test/platform", patches: []overlay.Patch{
		patch("internal/membership/resolve_registry.go", "facts.mayBeEmptied = record.Cluster == \"\"", "facts.mayBeEmptied = false"),
	}},
	{rule: 43, test: "TestEmptiedNode_FormsNoCluster", pkg: "test/membership", patches: []overlay.Patch{
		patch("internal/membership/peers_identity_store.go", "next.Emptied = true", "next.Emptied = false"),
	}},
	{rule: 44, test: "TestLife_RestoredOutsideTheListWaits", pkg: "test/membership", patches: []overlay.Patch{
		patch("internal/membership/resolve_restore.go", "len(founders) > 0 && !slices.Contains(founders, own)", "false"),
	}},
	{rule: 45, test: "TestRestoredNode_KeepsWaitingAfterARestart", pkg: "test/membership", patches: []overlay.Patch{
		patch("internal/membership/resolve_restore.go", "id.Opposed && !mostAreEmpty(founders, responses)", "false"),
	}},
	{rule: 46, test: "TestRestore_WinsOverEmptyPods", pkg: "test/platform", patches: []overlay.Patch{
		patch("internal/membership/resolve_registry.go", "f.survivingMajority, f.unstartedRestore)", "f.survivingMajority)"),
	}},
	{rule: 47, test: "TestWrongSecret_KeepsTheSavedData", pkg: "test/platform", patches: []overlay.Patch{
		patch("internal/membership/resolve_registry.go", "rs.inheritData(&own, previous); err != nil", "rs.inheritData(&own, previous); false"),
	}},
	{rule: 48, faults: "cut off,split,close,crash", patches: []overlay.Patch{
		patch("internal/leases/owed/queue.go", "\tmark := renewal.GivenUpIn(ctx)\n", "\tmark := renewal.GiveUp(ctx, r.Owner, r.Token)\n"),
	}},
	{rule: 49, patches: []overlay.Patch{
		patch("internal/leases/granter/await_permit.go", "case s != nil && s.involves(c.Owner):", "case false:"),
	}},
}
