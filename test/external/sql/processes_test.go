package sqltest

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// contenderEnv passes a JSON-encoded contender to a child process of this test binary.
const contenderEnv = "RAFTLEASE_TEST_CONTENDER"

var roundCount = flag.Int("rounds", 10, "how often the processes of TestStore_FirstAcquiresFromProcesses want a name")

// contender configures one of several processes that compete for the same names.
type contender struct {
	Dialect, Driver, DSN, Table string
	ID, Calls                   int
}

// contenderResult holds the results of one process's calls for one name.
type contenderResult struct {
	Won    []uint64 // the tokens of successful acquires
	Held   []uint64 // the tokens reported in refusals
	Errors []string // all other errors
}

// Case 24, G1: 64 contenders in 8 processes acquire a new name at once. One wins, all other refusals report its token,
// and no retryable error reaches a caller.
func TestStore_FirstAcquiresFromProcesses(t *testing.T) {
	const processes, calls = 8, 8
	forEachDatabase(t, func(t *testing.T, d database) {
		d.newStore(t)
		var contenders []func(name string) contenderResult
		for i := range processes {
			contenders = append(contenders, startContender(t, contender{d.dialect.String(), d.driver, d.dsn, d.table, i, calls}))
		}
		var last uint64
		for round := range *roundCount {
			name := fmt.Sprint("job ", round)
			outcomes := make([]contenderResult, processes)
			var all sync.WaitGroup
			for i := range contenders {
				all.Go(func() { outcomes[i] = contenders[i](name) })
			}
			all.Wait()
			last = checkOneProcessWon(t, outcomes, processes*calls, last)
		}
	})
}

func checkOneProcessWon(t testing.TB, outcomes []contenderResult, calls int, last uint64) uint64 {
	t.Helper()
	var sum contenderResult
	for _, o := range outcomes {
		sum.Won = append(sum.Won, o.Won...)
		sum.Held = append(sum.Held, o.Held...)
		sum.Errors = append(sum.Errors, o.Errors...)
	}
	for _, e := range sum.Errors {
		t.Error(e)
	}
	if len(sum.Won) != 1 || len(sum.Won)+len(sum.Held)+len(sum.Errors) != calls {
		t.Fatalf("%d of %d calls won and %d were refused, want that one wins (G1)", len(sum.Won), calls, len(sum.Held))
	}
	winner := sum.Won[0]
	for _, token := range sum.Held {
		if token != winner {
			t.Errorf("refused for token %d, want that of the winner, %d", token, winner)
		}
	}
	if winner <= last {
		t.Errorf("token %d after %d (G2)", winner, last)
	}
	return winner
}

// startContender starts a process, and returns a function that makes it compete for a name. The process ends with the
// test.
func startContender(t testing.TB, c contender) func(name string) contenderResult {
	t.Helper()
	p := startDialog(t, process.Self(t, contenderEnv, c))
	return func(name string) (o contenderResult) {
		if err := p.Call([]byte(name), &o); err != nil {
			return contenderResult{Errors: []string{err.Error()}}
		}
		return o
	}
}

// startDialog starts a process that must exit cleanly when its input is closed at the end of the test.
func startDialog(t testing.TB, cmd *exec.Cmd) *process.Dialog {
	t.Helper()
	p := process.StartDialog(t, cmd)
	t.Cleanup(func() {
		p.Stdin.Close()
		p.WantExit(0)
	})
	return p
}

// runContender is the main function of a contender process. For each name that it reads, it makes concurrent calls and
// writes their outcome.
func runContender(c contender) error {
	store, closeDB, err := c.open()
	if err != nil {
		return err
	}
	defer closeDB()
	names := bufio.NewScanner(os.Stdin)
	for names.Scan() {
		var mu sync.Mutex
		var o contenderResult
		var all sync.WaitGroup
		for i := range c.Calls {
			all.Go(func() {
				g, err := store.Acquire(bg, names.Text(), fmt.Sprintf("process %d call %d", c.ID, i), time.Hour)
				mu.Lock()
				defer mu.Unlock()
				var held *lease.HeldError
				switch {
				case err == nil:
					o.Won = append(o.Won, g.Token)
				case errors.As(err, &held):
					o.Held = append(o.Held, held.Token)
				default:
					o.Errors = append(o.Errors, err.Error())
				}
			})
		}
		all.Wait()
		if err := json.NewEncoder(os.Stdout).Encode(o); err != nil {
			return err
		}
	}
	return names.Err()
}

// open opens the store of a contender.
func (c contender) open() (*sqlstore.Store, func() error, error) {
	db, err := openSmallPool(c.Driver, c.DSN)
	if err != nil {
		return nil, nil, err
	}
	for _, d := range sqlstore.Dialects() {
		if d.String() == c.Dialect {
			s, err := sqlstore.Config{Table: c.Table}.Open(db, d)
			return s, db.Close, err
		}
	}
	return nil, nil, fmt.Errorf("no dialect %q", c.Dialect)
}
