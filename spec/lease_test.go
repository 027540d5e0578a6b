package spec

import (
	"flag"
	"fmt"
	"strings"
	"testing"
)

var searchWideBounds = flag.Bool("spec.wide", false, "also search within wider bounds")

// searchBounds configures a search that must find no violation.
type searchBounds struct {
	name    string
	defines []string
}

var (
	defaultBounds = []searchBounds{
		{"two leaders that apply late", []string{"-DLAZY"}},
		{"three leaders", []string{"-DTERMS=3", "-DENTRIES=4"}},
		{"late and stray messages", []string{"-DSLOW", "-DLAZY", "-DTERMS=1", "-DENTRIES=4"}},
		{"two TTLs", []string{"-DTTLS", "-DENTRIES=4"}},
		{"an operator breaks the lease", []string{"-DBREAK", "-DENTRIES=4"}},
	}
	wideBounds = []searchBounds{
		{"two leaders, longer logs", []string{"-DENTRIES=6"}},
		{"three leaders, longer logs", []string{"-DTERMS=3"}},
		{"two leaders, late and stray messages", []string{"-DSLOW", "-DLAZY", "-DENTRIES=4"}},
		{"one leader, late and stray messages, longer logs", []string{"-DSLOW", "-DLAZY", "-DTERMS=1"}},
		{"two TTLs, longer logs", []string{"-DTTLS"}},
		{"an operator breaks the lease, longer logs", []string{"-DBREAK"}},
		{"a finer clock", []string{"-DTTL=3"}},
		// These searches leave out a redundant rule. README.md explains which other rules cover for it.
		{"no recheck after a quorum check, and no operator", []string{"-DMUTANT=5"}},
		{"a refresh that moves the deadline when it is applied", []string{"-DMUTANT=19", "-DTTLS", "-DLAZY", "-DENTRIES=4"}},
		{"an expiry that names the revision and no token", []string{"-DMUTANT=20"}},
		{"a recheck after a quorum check, and the deadline last", []string{"-DMUTANT=22"}},
	}
)

// G1–G4: with all rules, no order of events gives a lease two holders, tokens increase, and the holder is the owner in
// the log.
func TestModel_Holds(t *testing.T) {
	requireSpin(t)
	t.Parallel()
	all := defaultBounds
	if *searchWideBounds {
		all = append(all[:len(all):len(all)], wideBounds...)
	}
	for _, b := range all {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			r := spinSearch{defines: b.defines}.run(t)
			switch {
			case r.Violated != "":
				t.Fatalf("%s\n%s", r.Violated, strings.Join(r.Trail, "\n"))
			case !r.Complete:
				t.Fatalf("the search was not complete:\n%s", r.Output)
			}
			for _, step := range r.Unreached {
				t.Errorf("the search never took this step, so it says nothing about it: %s", step)
			}
			t.Logf("%v: %d states, depth %d, %.1f s", b.defines, r.States, r.Depth, r.Took.Seconds())
		})
	}
}

// The model's assertions, as spin prints them when they are violated.
const (
	twoHolders  = "(h[0].left>0)&&(h[1].left>0)"
	earlyExpiry = "(doneOwn==0)&&(doneTok==h[0].tok)"
)

// Each mutant leaves out the rule with its number in protocol.md. README.md describes the numbers above 18.
var mutants = []struct {
	number int
	rule   string
	broken string // the assertion that must fail
	defs   []string
}{
	{1, "a quorum check begins after the requests that it serves", twoHolders, []string{"-DMOVES"}},
	{2, "a new leader gives a fresh full TTL", twoHolders, nil},
	{3, "nothing is served before an own entry is applied", twoHolders, []string{"-DMOVES"}},
	{4, "no renewal while an expiry is in flight", twoHolders, nil},
	{5, "a recheck after the quorum check", twoHolders, []string{"-DBREAK"}},
	{6, "a holder counts from before it sends", twoHolders, nil},
	{7, "allowance for drift", twoHolders, nil},
	{8, "a holder's clock counts suspend", twoHolders, nil},
	{9, "an expiry names its grant", twoHolders, nil},
	{10, "an expiry names the revision", twoHolders, nil},
	{11, "a lost grant stays lost", twoHolders, nil},
	{12, "only a committed expiry frees", twoHolders, nil},
	{13, "an expiry counts in its own term", twoHolders, nil},
	{14, "only voters are counted", twoHolders, []string{"-DMOVES"}},
	{15, "after a release a larger token is required", twoHolders, nil},
	{16, "a longer TTL is recorded first", earlyExpiry, []string{"-DTTLS", "-DALONE", "-DMOVES"}},
	{17, "the recorded TTL never falls", earlyExpiry, []string{"-DTTLS", "-DALONE", "-DMOVES"}},
	{18, "a returned grant counts as released", twoHolders, []string{"-DSLOW", "-DTERMS=1", "-DENTRIES=4"}},
	{21, "the deadline first, or a recheck after the quorum check", twoHolders, nil},
}

// Leaving out any rule gives a lease two holders at once, or ends a grant while its holder still relies on it.
func TestModel_NeedsEveryRule(t *testing.T) {
	requireSpin(t)
	t.Parallel()
	for _, m := range mutants {
		t.Run(fmt.Sprintf("%d %s", m.number, m.rule), func(t *testing.T) {
			t.Parallel()
			defs := append([]string{fmt.Sprintf("-DMUTANT=%d", m.number)}, m.defs...)
			if m.broken == twoHolders {
				defs = append(defs, "-DTWO")
			}
			r := spinSearch{defines: defs, findShortest: true}.run(t)
			if !strings.Contains(r.Violated, m.broken) || len(r.Trail) == 0 {
				t.Fatalf("%q was violated after %d events, want %q\n%s", r.Violated, len(r.Trail), m.broken, r.Output)
			}
			t.Logf("%v: %d events, %d states, %.1f s:\n%s", defs, len(r.Trail), r.States, r.Took.Seconds(), strings.Join(r.Trail, "\n"))
		})
	}
}
