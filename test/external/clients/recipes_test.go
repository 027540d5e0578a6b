package clients

import (
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// recipe is code from a client's README, with shorter times, that runs as a program.
type recipe struct {
	dir     string
	command []string
	code    string

	scheduled    bool // it runs a job each second with once; otherwise it holds a lease in a loop
	finishesStep bool // at SIGTERM, it ends only after the job's current step
}

// codeBlock returns the one block of code in readme that contains marker. replacements are pairs of old and new text.
func codeBlock(t *testing.T, readme, marker string, replacements ...string) string {
	t.Helper()
	var found []string
	for _, block := range regexp.MustCompile("(?ms)^```\\w+\n(.*?)^```").FindAllStringSubmatch(readme, -1) {
		if strings.Contains(block[1], marker) {
			found = append(found, block[1])
		}
	}
	if len(found) != 1 {
		t.Fatalf("%d blocks of the README contain %q, want one", len(found), marker)
	}
	code := found[0]
	for i := 0; i < len(replacements); i += 2 {
		if !strings.Contains(code, replacements[i]) {
			t.Fatalf("the README no longer has %q in:\n%s", replacements[i], code)
		}
		code = strings.Replace(code, replacements[i], replacements[i+1], 1)
	}
	return code
}

const exampleAddresses = `["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"]`

// pythonRecipes returns the recipes of the Python README. dir contains recipe.py.
func pythonRecipes(t *testing.T, python, dir string) map[string]recipe {
	readme, command := readFile(t, "../../../clients/python/README.md"), []string{python, filepath.Join(dir, "recipe.py")}
	start := codeBlock(t, readme, exampleAddresses, exampleAddresses, "addresses, timeout_ms=500", `leases.run("orders", job)`, "")
	loop := codeBlock(t, readme, "logging.exception", `"orders", job)`, `"orders", job, ttl_ms=3_000)`, "sleep(5)", "sleep(0.1)")
	schedule := codeBlock(t, readme, "BackgroundScheduler", "minute=0, second=0, ", "", `"cron", minute=0`, `"cron", second="*"`,
		"send_report(slot))", "send_report(slot), ttl_ms=3_000)")
	async := codeBlock(t, readme, "AsyncClient", "(addresses)", "(addresses, timeout_ms=500)", `"orders", job)`, `"orders", job, ttl_ms=3_000)`)
	return map[string]recipe{
		"loop":        {dir: dir, command: command, code: start + loop},
		"APScheduler": {dir: dir, command: command, code: start + schedule, scheduled: true},
		"asyncio":     {dir: dir, command: command, code: async, finishesStep: true},
	}
}

// nodeRecipes returns the recipes of the TypeScript README. dir is a project that has recipe.mjs and the client.
func nodeRecipes(t *testing.T, dir string) map[string]recipe {
	readme := readFile(t, typescriptDir+"/README.md")
	command := []string{"sh", "-c", `exec node --import ./recipe.mjs --input-type module --eval "$RECIPE"`}
	start := codeBlock(t, readme, exampleAddresses, exampleAddresses, "addresses, { timeoutMs: 500 }", `await leases.run("orders", `, "const job = (")
	loop := codeBlock(t, readme, "for (;;)", `"orders", job)`, `"orders", job, { ttlMs: 3_000 })`, "5_000", "100")
	schedule := codeBlock(t, readme, "cron.schedule", "0 * * * *", "* * * * * *", "{ signal: ", "{ ttlMs: 3_000, signal: ")
	return map[string]recipe{
		"loop":      {dir: dir, command: command, code: start + loop},
		"node-cron": {dir: dir, command: command, code: start + schedule, scheduled: true},
	}
}

// check runs r in two processes through a slow run, an outage and an exit.
func (r recipe) check(t *testing.T, c *cluster) {
	r.code = strings.NewReplacer(`"orders"`, `"`+t.Name()+`"`, `"report"`, `"`+t.Name()+`"`).Replace(r.code)
	s := newService(t, c, r)
	if r.scheduled {
		checkScheduledRecipe(s)
	} else {
		checkLoopRecipe(s)
	}
}

// checkLoopRecipe checks that one process works at a time, and that another takes over when it cannot.
func checkLoopRecipe(s *service) {
	a := s.start(s.newProxy())
	s.awaitWork(a, 0)
	b := s.start(s.newProxy())

	s.setSlow(true)
	token := s.awaitSlowWork(a.work)
	a.proxy.awaitRenewals(4) // longer than the TTL
	s.checkNoWorkAfter(token, "a slow step")
	s.setSlow(false)

	a.proxy.down.Store(true)
	token = s.awaitWork(b, token)
	a.awaitLog("(?s)is lost.*waiting for lease") // its job has ended, and it competes again
	a.proxy.down.Store(false)

	s.setSlow(true)
	s.awaitSlowWork(b.work)
	b.Signal(syscall.SIGTERM)
	if s.recipe.finishesStep {
		b.proxy.awaitRenewals(2)
		s.checkNoWorkAfter(token, "the last step before an exit")
	}
	s.setSlow(false)
	b.Wait()
	s.awaitWork(a, token)

	a.proxy.down.Store(true)
	a.Signal(syscall.SIGTERM)
	a.Wait()
}

// checkScheduledRecipe checks that no slot runs twice, and that no stale slot runs after a delay.
func checkScheduledRecipe(s *service) {
	proxy := s.newProxy()
	processes := []*worker{s.start(proxy), s.start(proxy)}
	awaitSkips := func(after int64) {
		for _, p := range processes {
			p.awaitSkippedSlot(after)
		}
	}
	// checkRecovery waits until each process has given up a slot after last, and then ends the delay.
	checkRecovery := func(delay string, last int64, end func()) {
		awaitSkips(last)
		s.checkNoWorkAfter(last, delay)
		end()
		if next := s.awaitWork(nil, last); next <= last+1 {
			s.Errorf("the stale slot %d ran after %s", next, delay)
		}
	}
	startOutage := func() (last int64) {
		proxy.downAtRelease.Store(true)
		eventually(s, "the outage", proxy.down.Load)
		return s.lastWork().number
	}

	s.awaitWork(nil, 0)
	checkRecovery("an outage", startOutage(), func() { proxy.down.Store(false) })

	s.setSlow(true)
	checkRecovery("a slow run", s.awaitSlowWork(s.work), func() { s.setSlow(false) })

	awaitSkips(startOutage())
	for _, p := range processes {
		p.Signal(syscall.SIGTERM)
	}
	for _, p := range processes {
		p.Wait()
	}
	seen := map[int64]bool{}
	for _, w := range s.work() {
		if seen[w.number] {
			s.Errorf("slot %d ran twice", w.number)
		}
		seen[w.number] = true
	}
}
