package compare

import "os"

// situation is something that happens while worker a has the lease, on each of
// the stores, with what must come of it.
type situation struct {
	name      string
	sql, raft script
	// recorded is whether the Raft store has its record in a database.
	recorded bool
}

// script plays a situation on a stage, and what must come of it.
type script struct {
	play    func(s *stage)
	overlap bool // both workers find their grants good at once
	late    late
}

// late is the table's entry for stale writes: those that reach the resource after a write under a
// newer grant.
type late string

const (
	none    late = "none"
	refused late = "rejected"
	passed  late = "**accepted**"
)

var situations = []situation{
	{
		name: "holder paused past its TTL",
		sql:  script{play: freeze, late: refused},
		raft: script{play: freeze, late: refused},
	},
	{
		name: "store's clock set forward",
		sql: script{overlap: true, late: refused, play: func(s *stage) {
			s.hold()
			s.do("UPDATE clock.step SET by = '1 hour'")
		}},
		raft: script{late: none, play: func(s *stage) {
			s.hold()
			for _, n := range []*process{s.n1, s.n2, s.n3} {
				n.tell("step", "1h")
			}
		}},
	},
	{
		name: "workers' clocks wrong",
		sql:  script{late: none, play: wrongClocks},
		raft: script{late: none, play: wrongClocks},
	},
	{
		name: "store restarted",
		sql: script{late: none, play: func(s *stage) {
			s.hold()
			must(s.t, s.Stop())
			must(s.t, s.Start())
		}},
		raft: script{late: none, play: func(s *stage) {
			s.hold()
			s.closeAll()
			s.n1, s.n2, s.n3 = s.node("n1"), s.node("n2"), s.node("n3")
		}},
	},
	{
		name: "old backup restored",
		sql:  script{overlap: true, late: refused, play: restored},
		raft: script{late: none, play: func(s *stage) {
			s.n3.kill()
			s.backUp("n3")
			s.n3 = s.node("n3")
			s.ready(s.n3)
			s.hold()
			s.n3.kill()
			s.restore("n3")
			s.refused(s.node("n3"))
			must(s.t, os.RemoveAll(s.dirOf("n3"))) // as the refusal says
			s.n3 = s.node("n3")
			s.ready(s.n3)
		}},
	},
	{
		name:     "all disks lost",
		sql:      script{overlap: true, late: refused, play: restored},
		recorded: true,
		raft: script{late: none, play: func(s *stage) {
			s.hold()
			s.loseAll()
		}},
	},
	{
		name: "failover with a lagging replica",
		sql: script{overlap: true, late: refused, play: func(s *stage) {
			standby := s.backup("standby", true)
			must(s.t, standby.Start())
			must(s.t, s.Follows(patient(s.t)))
			must(s.t, standby.StopFollowing(patient(s.t)))
			s.hold()
			s.replaced(standby, func() { must(s.t, standby.Promote(patient(s.t))) })
		}},
		raft: script{late: none, play: func(s *stage) {
			s.n3.freeze() // it lacks the last grants
			s.hold()
			s.n1.kill()
			s.n3.thaw()
		}},
	},
	{
		name: "primary or leader killed",
		sql: script{late: none, play: func(s *stage) {
			s.hold()
			must(s.t, s.Crash())
			must(s.t, s.Start())
		}},
		raft: script{late: none, play: func(s *stage) {
			s.hold()
			s.n1.kill()
		}},
	},
	{
		name: "holder partitioned",
		sql: script{late: none, play: func(s *stage) {
			s.hold()
			taken := s.b.next("act")
			s.a.tell("cut", everywhere)
			taken()
			s.a.tell("mend")
		}},
		raft: script{late: none, play: func(s *stage) {
			s.hold()
			taken := s.b.next("act")
			s.a.tell("cut", s.peers["n2"], s.peers["n3"])
			s.n1.tell("cut", s.peers["n2"], s.peers["n3"])
			s.n2.tell("cut", s.peers["n1"])
			s.n3.tell("cut", s.peers["n1"])
			taken()
			for _, p := range []*process{s.a, s.n1, s.n2, s.n3} {
				p.tell("mend")
			}
		}},
	},
	{
		name: "primary or majority down",
		sql: script{late: none, play: func(s *stage) {
			s.hold()
			lost := s.a.next("lost")
			must(s.t, s.Crash())
			lost()
			must(s.t, s.Start())
		}},
		raft: script{late: none, play: func(s *stage) {
			s.hold()
			lost := s.a.next("lost")
			s.n1.kill()
			s.n2.kill()
			lost()
			s.n1, s.n2 = s.node("n1"), s.node("n2")
		}},
	},
}

// freeze stops a between a look at its grant and the act that follows, until b has
// acted.
func freeze(s *stage) {
	s.hold()
	taken := s.b.next("act")
	s.a.freeze()
	taken()
	act := s.a.next("act")
	s.a.thaw()
	act()
}

// restored crashes the database and starts the backup of it instead.
func restored(s *stage) {
	backup := s.backup("backup", false)
	s.hold()
	s.replaced(backup, func() { must(s.t, backup.Start()) })
}

// wrongClocks sets the workers' times of day two hours apart, and that of the
// holder back by another one while it holds.
func wrongClocks(s *stage) {
	s.a.tell("step", "-1h")
	s.b.tell("step", "1h")
	s.hold()
	s.a.tell("step", "-1h")
}
