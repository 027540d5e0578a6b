package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/sqlstore"
)

func (c *cli) sqlCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sql",
		Short: "What belongs to a store on a SQL table",
		Long: `A store on a table of a database that is there anyway: acquire, renew, release, get,
ls, put and run use it when --store names one.

It is not strictly exclusive. Two owners may overlap while a holder is frozen,
after the database's clock was set forward, and after a failover or a restore
that lost commits; a resource that compares tokens is safe from that.`,
		Example: `  raftlease sql create --store sqlite:leases.db
  raftlease acquire nightly-report --owner "$HOSTNAME/$$" --store sqlite:leases.db
  RAFTLEASE_STORE=postgres://app@db/app raftlease run nightly-report -- ./report`,
		Args: cobra.ArbitraryArgs,
		RunE: c.onlyCommands,
	}
	cmd.AddCommand(c.schemaCommand(), c.createCommand(), c.checkCommand())
	return cmd
}

func (c *cli) createCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "create",
		Short: "Create the table of the store at --store where it is missing",
		Long: `Creates the table of the store at --store where it is missing. What is there is not
changed, so it may be run at every start, and by many at once.`,
		Example: `  raftlease sql create --store sqlite:leases.db
  raftlease sql create --store postgres://app@db/app --table jobs.leases`,
		Args: cobra.NoArgs,
		RunE: asks(c, c.openTable, &c.timeout, func(ctx context.Context, to table, _ []string) error {
			if err := to.Migrate(ctx); err != nil {
				return err
			}
			return c.show(map[string]string{"table": c.table}, func(w io.Writer) {
				fmt.Fprintf(w, "The table %s is there.\n", c.table)
			})
		}),
	}
}

func (c *cli) checkCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "check [STORE]",
		Short: "Say what a database is, whether its table fits, and how fast it grants",
		Long: `Connects to the database at STORE, or at --store, and says its version, the isolation
of its sessions, how far its clock is from this machine's, whether the table is there
and fits, and how long a grant and a renewal take from here.

It acquires a lease named "raftlease diagnosis" a few times, whose row stays.`,
		Example: `  raftlease sql check postgres://app@db/app
  raftlease sql check sqlserver://app@db?database=app --table jobs.leases -o json`,
		Args: cobra.MaximumNArgs(1),
		RunE: c.does(func(ctx context.Context, cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				c.store = args[0]
				delete(c.variables, "store")
			}
			return asks(c, c.openTable, &c.timeout, c.diagnose)(cmd, nil)
		}),
	}
}

// diagnose shows what is known, also where the table is missing.
func (c *cli) diagnose(ctx context.Context, to table, _ []string) error {
	d, err := to.Diagnose(ctx)
	if d.Version == "" {
		return err
	}
	v := struct { // durations in milliseconds, with what there is of a fraction
		Dialect    string  `json:"dialect"`
		Version    string  `json:"version"`
		Isolation  string  `json:"isolation"`
		ClockAhead float64 `json:"clockAhead"`
		ClockError float64 `json:"clockError"`
		Table      string  `json:"table"`
		Fits       bool    `json:"fits"`
		Grant      float64 `json:"grant,omitzero"`
		Renewal    float64 `json:"renewal,omitzero"`
	}{
		to.Dialect().String(), d.Version, d.Isolation, ms(d.ClockAhead), ms(d.ClockError),
		c.table, d.Fits, ms(d.Grant), ms(d.Renewal),
	}
	return errors.Join(err, c.show(v, func(w io.Writer) {
		version, _, _ := strings.Cut(v.Version, "\n")
		row(w, "dialect", v.Dialect)
		row(w, "version", strings.TrimSpace(version))
		row(w, "isolation", v.Isolation)
		clock := "as this machine's"
		if d.ClockAhead.Abs() > d.ClockError {
			clock = fmt.Sprintf("%+.1f ms from this machine's", ms(d.ClockAhead))
		}
		row(w, "clock", fmt.Sprintf("%s, give or take %.1f ms", clock, ms(d.ClockError)))
		row(w, "table", c.table+map[bool]string{true: " fits", false: " does not fit"}[v.Fits])
		if d.Renewal == 0 {
			return
		}
		row(w, "a grant takes", fmt.Sprintf("%.2f ms", ms(d.Grant)))
		row(w, "a renewal takes", fmt.Sprintf("%.2f ms", ms(d.Renewal)))
	}))
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

func (c *cli) schemaCommand() *cobra.Command {
	var dialect string
	var cluster bool
	cmd := &cobra.Command{
		Use:   "schema",
		Short: "Print the statement that creates the table of a SQL store",
		Long: `Print the statement that creates the table of a SQL store, for people who run
it themselves, as in a migration. It may be run again and again. No database
is asked, and no cluster.`,
		Example: `  raftlease sql schema --dialect postgres | psql app
  raftlease sql schema --dialect mysql --table jobs.leases | mariadb
  raftlease sql schema --dialect sqlite -o json`,
		Args: cobra.NoArgs,
		RunE: c.does(func(context.Context, *cobra.Command, []string) error {
			d, err := dialectOf(dialect)
			if err != nil {
				return err
			}
			schema, name := d.Schema, c.table
			if cluster {
				schema, name = d.ClusterSchema, c.table+"_cluster"
			}
			text, err := schema(c.table)
			if err != nil {
				return err
			}
			return c.show(map[string]string{"dialect": d.String(), "table": name, "schema": text}, func(w io.Writer) {
				fmt.Fprint(w, text)
			})
		}),
	}
	cmd.Flags().StringVar(&dialect, "dialect", "", "the database, one of "+dialectNames()+" (required)")
	cmd.Flags().BoolVar(&cluster, "cluster", false, "the table with the record of a cluster instead (node --cluster DATABASE#NAME)")
	if err := cmd.MarkFlagRequired("dialect"); err != nil {
		panic(err) // the flag is there
	}
	return cmd
}

// dialectOf returns the dialect of that name.
func dialectOf(name string) (sqlstore.Dialect, error) {
	for _, d := range sqlstore.Dialects() {
		if d.String() == name {
			return d, nil
		}
	}
	return sqlstore.Dialect{}, usageError{fmt.Errorf("--dialect %q: want one of %s", name, dialectNames())}
}

func dialectNames() string {
	var names []string
	for _, d := range sqlstore.Dialects() {
		names = append(names, d.String())
	}
	return strings.Join(names, ", ")
}
