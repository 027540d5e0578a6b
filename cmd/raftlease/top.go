package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

const (
	topPause  = time.Second // between two looks
	topEnded  = 5           // grants that did not end normally
	topWithin = time.Hour   // in which those ended
)

func (c *cli) topCommand() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "top [PREFIX]",
		Short: "Show the cluster's health, leases and recent problems live",
		Long: `Refreshes every second. It shows the cluster's health, the leases whose names begin with
PREFIX with their holders and next waiters, and the grants of the last hour that
expired, failed, or were broken, handed over or interrupted. Leases whose holders are
not renewing come first. It also works without a leader. Internal leases
(NAME/replica/…) appear only with --all and in JSON.

Press q or Ctrl-C to quit. If stdout is not a terminal, or with -o json, it prints once.`,
		Example: `  raftlease top
  raftlease top reports/ | head -1`,
		Args: cobra.MaximumNArgs(1),
		RunE: asks(c, c.connect, nil, func(ctx context.Context, to *client.Client, args []string) error {
			prefix := optional(args)
			if err := lease.CheckPrefix(prefix); err != nil {
				return err
			}
			scope := scope{prefix: prefix, internal: all || c.output == "json"}
			screen, ok := c.out.(*os.File)
			if !ok || c.output == "json" || !term.IsTerminal(int(screen.Fd())) {
				p := c.look(ctx, to, scope, everything)
				if len(p.members.status) == 0 {
					return fmt.Errorf("%w: no member responded", lease.ErrUnavailable)
				}
				v, err := p.document()
				if err != nil {
					return err
				}
				return c.show(v, func(w io.Writer) { p.write(w, everything) })
			}
			defer c.following(ctx, to.SetSecret)()
			return c.top(ctx, to, scope, screen)
		}),
	}
	cmd.Flags().BoolVar(&all, "all", false, "include the internal leases with which replicas of a sharded job announce themselves")
	return cmd
}

// scope selects the leases that top shows.
type scope struct {
	prefix   string
	internal bool
}

func (s scope) has(name string) bool {
	return strings.HasPrefix(name, s.prefix) && (s.internal || !isInternal(name))
}

// top shows picture after picture until the user has seen enough.
func (c *cli) top(ctx context.Context, to *client.Client, scope scope, screen *os.File) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	if keys, ok := c.in.(*os.File); ok && term.IsTerminal(int(keys.Fd())) {
		before, err := term.MakeRaw(int(keys.Fd()))
		if err != nil {
			return fmt.Errorf("put the terminal into raw mode: %w", err)
		}
		defer func() { _ = term.Restore(int(keys.Fd()), before) }()
		go func() { // until the process ends: nothing interrupts a read from a terminal
			for key := make([]byte, 1); ; {
				if n, err := keys.Read(key); err != nil || n == 1 && strings.ContainsRune("qQ\x03\x04", rune(key[0])) {
					end()
					return
				}
			}
		}()
	}
	fmt.Fprint(screen, "\x1b[?1049h\x1b[?25l")       // another screen, without a cursor
	defer fmt.Fprint(screen, "\x1b[?25h\x1b[?1049l") // back
	for ctx.Err() == nil {
		began := time.Now()
		width, height, err := term.GetSize(int(screen.Fd()))
		if err != nil || width <= 0 || height <= 0 {
			width, height = 80, 24
		}
		p := c.look(ctx, to, scope, height)
		if ctx.Err() != nil {
			break
		}
		if _, err := io.WriteString(screen, p.screen(width, height)); err != nil {
			return err
		}
		next := time.NewTimer(max(topPause, 4*time.Since(began))) // many leases are no reason to ask all the time
		select {
		case <-next.C:
		case <-ctx.Done():
		}
		next.Stop()
	}
	return nil
}

// everything is the height of a screen that has room for all.
const everything = 1 << 30

// picture is what top shows at one moment.
type picture struct {
	members survey
	leases  []lease.Record             // those in trouble first
	next    map[string][]lease.Waiting // who waits, for the leases that have room on the screen
	since   map[uint64]time.Time       // by token
	ended   []lease.Holding            // the latest first
	err     error                      // why something is missing
}

// look asks for a picture, for no longer than --timeout. Without a leader it has what the members know.
func (c *cli) look(ctx context.Context, to *client.Client, scope scope, height int) picture {
	ctx, cancel := c.timed(ctx, c.timeout)
	defer cancel()
	p := picture{members: askAll(ctx, to, c.addrs), next: map[string][]lease.Waiting{}, since: map[uint64]time.Time{}}
	if len(p.members.status) == 0 {
		return p
	}
	grants := known{cluster: p.members.best()}.grants()
	if grants {
		p.leases, p.err = to.List(ctx, scope.prefix)
	} else {
		p.leases, _, p.err = to.ListStale(ctx, scope.prefix)
	}
	p.leases = slices.DeleteFunc(p.leases, func(r lease.Record) bool { return !r.Held() || !scope.has(r.Name) })
	slices.SortStableFunc(p.leases, func(a, b lease.Record) int { return cmp.Compare(calm(a), calm(b)) })
	past, err := to.History(ctx, "", topWithin)
	p.err = errors.Join(p.err, err)
	for _, h := range past {
		if h.End == "" {
			p.since[h.Token] = h.Since
		} else if howEnded(h) != "released" && scope.has(h.Name) {
			p.ended = append(p.ended, h)
		}
	}
	slices.SortStableFunc(p.ended, func(a, b lease.Holding) int { return b.Until.Compare(a.Until) })
	p.ended = p.ended[:min(len(p.ended), topEnded)]
	if grants {
		p.askNext(ctx, to, min(height, 100))
	}
	return p
}

// calm is 0 for a lease that its owner does not renew, and 1 for all others.
func calm(r lease.Record) int {
	if r.Remaining > 0 && r.Remaining < r.TTL/2 {
		return 0
	}
	return 1
}

// askNext asks who waits for the first n leases, those that are in sight.
func (p *picture) askNext(ctx context.Context, to *client.Client, n int) {
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, r := range p.leases[:min(n, len(p.leases))] {
		all.Go(func() {
			waiting, err := to.Waiters(ctx, r.Name)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				p.next[r.Name] = waiting
			}
		})
	}
	all.Wait()
}

// document is p as JSON: leases as in ls, holdings as in history.
func (p picture) document() (json.RawMessage, error) {
	leases, err := jsonOf(&pb.ListResponse{Leases: wire.Leases(p.leases)})
	ended, err2 := jsonOf(&pb.HistoryResponse{Holdings: wire.HoldingMessages(p.ended)})
	if err := errors.Join(err, err2); err != nil {
		return nil, err
	}
	best := p.members.best()
	return merged(map[string]string{"headline": headline(best), "leaderId": best.Leader}, healthOf(best), json.RawMessage(leases), json.RawMessage(ended))
}

// screen is p for a terminal of that size.
func (p picture) screen(width, height int) string {
	var text strings.Builder
	p.write(&text, height)
	lines := fit(text.String(), width)
	lines = lines[:min(len(lines), height)]
	lines[0] = "\x1b[1m" + lines[0] + "\x1b[0m"
	// From the top left corner, clearing the rest of each line and of the screen.
	return "\x1b[H" + strings.Join(lines, "\x1b[K\r\n") + "\x1b[K\x1b[J"
}

// write writes p in so many lines at most, if that is possible.
func (p picture) write(w io.Writer, height int) {
	if len(p.members.status) == 0 {
		fmt.Fprintln(w, "No member is responding.")
		return
	}
	best := p.members.best()
	fmt.Fprintln(w, headline(best))
	fmt.Fprintf(w, "%s\n\n", roles(best))
	room := height - 5 // with the line of headings, and that of what has no room
	if len(p.ended) > 0 {
		room -= len(p.ended) + 2
	}
	shown := p.leases
	if len(shown) > max(room, 1) {
		shown = shown[:max(room, 1)]
	}
	if len(p.leases) == 0 {
		fmt.Fprintln(w, "No leases are held.")
	} else {
		row(w, "NAME", "OWNER", "TOKEN", "SINCE", "REMAINING", "NEXT")
	}
	when := moment
	if height != everything {
		when = briefMoment
	}
	for _, r := range shown {
		row(w, r.Name, r.Owner, r.Token, when(p.since[r.Token]), orDash(r.Remaining.Truncate(time.Second/10)), p.nextOf(r.Name))
	}
	if more := len(p.leases) - len(shown); more > 0 {
		fmt.Fprintf(w, "and %d more\n", more)
	}
	if len(p.ended) > 0 {
		fmt.Fprintln(w)
		row(w, "ENDED", "UNTIL", "NAME", "OWNER", "TOKEN")
	}
	for _, h := range p.ended {
		row(w, howEnded(h), when(h.Until), h.Name, h.Owner, h.Token)
	}
	if p.err != nil {
		fmt.Fprintln(w, line(shortError(p.err)))
	}
}

// howEnded is the outcome of a run that did not succeed, and otherwise the end of the grant.
func howEnded(h lease.Holding) string {
	if h.End == "released" && h.Outcome != "" && h.Outcome != lease.OutcomeSucceeded {
		return line(string(h.Outcome))
	}
	return h.End
}

// briefMoment is moment for a screen: the time of day, or the date if t is more than a day ago.
func briefMoment(t time.Time) string {
	switch {
	case t.IsZero():
		return "-"
	case time.Since(t) > 24*time.Hour:
		return t.Format("Jan 2")
	}
	return t.Format(time.TimeOnly)
}

// nextOf is who gets a lease next, "?" if nobody was asked.
func (p picture) nextOf(name string) string {
	waiting, known := p.next[name]
	switch {
	case !known:
		return "?"
	case len(waiting) == 0:
		return "-"
	case len(waiting) == 1:
		return waiting[0].Owner
	}
	return fmt.Sprintf("%s +%d", waiting[0].Owner, len(waiting)-1)
}
