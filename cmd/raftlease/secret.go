package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/secure"
)

func (c *cli) secretCommand() *cobra.Command {
	var client, operator, curl bool
	cmd := &cobra.Command{
		Use:   "secret [CLIENT]",
		Short: "Make the secret that encrypts a cluster and proves who belongs to it",
		Long: `Prints a new secret for the nodes of a cluster, the same for all. Everything among them
and their clients is encrypted then. Give it to them in the variable RAFTLEASE_SECRET
or a file that only its owner and its group can read (--secret-file), and keep it:
who has it is a node.

Those who are no nodes get a secret that was made from it and proves less. --client is
for leases: it can acquire them, list them, and release those of others. --operator
can change the cluster and break leases, too. --curl prints a file for other programs,
with certificates and a key, for the same as --client or with --operator. All of
them are made from the secret of the nodes.

With CLIENT, a name, the secret is that of one client, who proves this name and can take no other.
What a client may do is said for its name: see "raftlease auth check --help".

To change a secret, give all nodes "NEW OLD", then the others one made from the new one,
then all nodes the new one alone. No lease is lost. In a file the new one comes first,
too: what is made is made from the first.`,
		Example: `  umask 077 # the files are for nobody else
  raftlease secret >secret
  raftlease secret --client --secret-file secret >client
  raftlease secret --client billing --secret-file secret >billing
  raftlease secret --curl --secret-file secret >client.pem

  (raftlease secret; cat secret) >both`,
		Args: cobra.MaximumNArgs(1),
		RunE: c.does(func(_ context.Context, cmd *cobra.Command, args []string) error {
			who := secure.Peer{Role: secure.Client, Name: optional(args)}
			if len(args) > 0 && (operator || !client && !curl) {
				return usageError{fmt.Errorf("only a client has a name: want raftlease secret --client %s", args[0])}
			}
			if len(args) > 0 && !secure.IsName(who.Name) {
				var f lease.Faults
				f.Add("name", who.Name, secure.WantName)
				return f.Err()
			}
			if !client && !operator && !curl {
				return c.showSecret(secure.New())
			}
			if client && operator {
				return usageError{errors.New("--client and --operator: want one of them")}
			}
			text, err := c.secret()
			if err != nil {
				return err
			}
			nodes, old, _ := strings.Cut(strings.Join(strings.Fields(text), " "), " ") // the new one of two
			if old != "" {
				fmt.Fprintln(c.err, "raftlease: made from the first of the secrets, which has to be the new one")
			}
			if nodes == "" {
				return usageError{errors.New("it is made from the secret of the nodes: name its file with --secret-file, or set " + secretVariable)}
			}
			if operator {
				who.Role = secure.Operator
			}
			if curl {
				return c.showPEM(who, nodes)
			}
			made, err := secure.For(who, nodes)
			if err != nil {
				return usageError{err}
			}
			return c.showSecret(made)
		}),
	}
	flags := cmd.Flags()
	flags.BoolVar(&client, "client", false, "print the secret for clients of the nodes that have the given one, or for the one named CLIENT")
	flags.BoolVar(&operator, "operator", false, "print the one for operators")
	flags.BoolVar(&curl, "curl", false, "print certificates and a key in PEM, for curl, gRPC and others")
	return cmd
}

func (c *cli) showSecret(text string) error {
	return c.show(map[string]string{"secret": text}, func(w io.Writer) { fmt.Fprintln(w, text) })
}

// showPEM prints a file whose first lines say how to use it; programs skip them.
func (c *cli) showPEM(p secure.Peer, nodes string) error {
	name, pem, err := secure.PEM(p, nodes)
	if err != nil {
		return usageError{err}
	}
	return c.show(map[string]string{"name": name, "pem": string(pem)}, func(w io.Writer) {
		fmt.Fprintf(w, `With this file as client.pem, and any node at 127.0.0.1:7400:
curl --cacert client.pem --cert client.pem --connect-to ::127.0.0.1:7400 \
  -H 'Content-Type: application/json' -d '{}' https://%s/raftlease.v1.LeaseService/List
%s`, name, pem)
	})
}
