package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/node/clientlist"
	"github.com/kith-go/kith/kithtype"
)

func (a *app) clientsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "clients",
		GroupID: groupMessages,
		Short:   "list, add and remove ZeroMQ clients",
		Long: `Lists the programs that may connect to the message ports with ZeroMQ sockets, and where
they are connected. The cluster admits those of "kith clients add". A single node also
admits the names in its settings: $KITH_MESSAGE_CLIENTS, --message-client and
Config.Messages.Clients.

The cluster's list is keys below kith/clients/. So "kith clear" removes all its clients,
and a restore returns to the clients of the backup.`,
		Example: `  kith clients
  kith clients add reporter --output reporter.env
  kith clients remove reporter`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(a.clientsAddCommand(), a.clientsRemoveCommand())

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, _ []string) error {
		list, err := c.MessageClients(ctx)
		if err != nil {
			return err
		}
		return a.print(list, func() { a.printClients(list) })
	})
}

func (a *app) printClients(list kithtype.MessageClients) {
	t := newTable("NAME", "ADMITTED BY", "CONNECTIONS")
	for _, c := range list.Clients {
		var sources, connections []string
		if c.Key != "" {
			sources = append(sources, "the cluster")
		}
		if len(c.Settings) > 0 {
			sources = append(sources, "the settings of "+phrase.Some(c.Settings))
		}
		for _, node := range slices.Sorted(maps.Keys(c.Connections)) {
			connections = append(connections, fmt.Sprintf("%s (%d)", node, c.Connections[node]))
		}
		t.add(c.Name, orDash(strings.Join(sources, "; ")), orDash(strings.Join(connections, ", ")))
	}

	if len(list.Clients) > 0 {
		a.printTable(t)
	} else {
		a.note("no clients; see `kith clients add`")
	}
	a.noteUnknownSettings(list)
}

// noteUnknownSettings names the nodes that have not reported their clients.
func (a *app) noteUnknownSettings(list kithtype.MessageClients) {
	a.noteNodes(list.Ignoring, "older release, whose settings and connections are unknown")
	a.noteNodes(list.Silent, "no answer, so settings and connections are unknown")
}

// noteNodes prints a remark about some nodes, if there are any.
func (a *app) noteNodes(nodes []string, remark string) {
	if len(nodes) > 0 {
		a.note("%s: %s", strings.Join(nodes, ", "), remark)
	}
}

func (a *app) clientsAddCommand() *cobra.Command {
	var o keyOutput
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "admit a ZeroMQ client to all nodes, and print its keys",
		Long: `Generates keys for a program, and admits it to all nodes without a restart. Handlers see
NAME as the caller. The cluster stores only the public key, so the secret is shown only
this once. If it is lost, remove the client and add it again.

The output is shell assignments, with the variables that examples/python-client reads.`,
		Example: `  kith clients add reporter --output reporter.env
  ( set -a; . ./reporter.env; python3 client.py tcp://10.0.0.1:6000 call sum "1 2 3" )`,
		Args: cobra.ExactArgs(1),
	}
	o.add(cmd.Flags())

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		if err := o.checkFree(); err != nil {
			return err
		}

		name, pair := args[0], clusterkey.NewCurvePair()
		const remedy = "run `kith clients remove`, and add the client again"
		list, err := c.AddMessageClient(ctx, name, pair.Public)
		if outcome.Of(err) == outcome.Unknown {
			return fmt.Errorf("%w; if `kith clients` lists it, %s", err, remedy)
		} else if err != nil {
			return err
		}
		if err := a.printCurveKeys(o, name, curveKeys{list.ServerKey, pair.Public, pair.Secret}); err != nil {
			return fmt.Errorf("%q was added, but its keys are lost: %w; %s", name, err, remedy)
		}

		a.noteNodes(list.Ignoring, "older release, which ignores this client until it is upgraded")
		a.noteNodes(slices.Concat(list.Silent, list.Behind), "not confirmed; a node admits the client when it has caught up")
		return nil
	})
}

func (a *app) clientsRemoveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove NAME",
		Short: "revoke the keys of a ZeroMQ client, and close its connections",
		Long: `Removes a client that "kith clients add" has added, and closes its connections. Adding the
name again gives it other keys. If the settings of some nodes admit the same name, the
keys of "kith keygen curve" still work there, and the command names those nodes.`,
		Example: `  kith clients remove reporter`,
		Args:    cobra.ExactArgs(1),
	}

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		name := args[0]
		list, err := c.RemoveMessageClient(ctx, name)
		if err != nil {
			return err
		}

		return a.print(list, func() {
			a.say("removed %s", name)
			if i := slices.IndexFunc(list.Clients, func(c kithtype.MessageClient) bool { return c.Name == name }); i >= 0 {
				a.noteNodes(list.Clients[i].Settings, "the settings still admit this name; remove it there, and restart")
			}
			a.noteNodes(list.Behind, "not confirmed; a node closes the connections when it has caught up")
			a.noteUnknownSettings(list)
		})
	})
}

// clearedClients returns the end of a sentence about the clients whose keys have a prefix, or "" if
// none is known.
func clearedClients(ctx context.Context, c *client.Client, prefix string) string {
	if strings.HasPrefix(clientlist.Prefix, prefix) {
		prefix = clientlist.Prefix
	} else if !strings.HasPrefix(prefix, clientlist.Prefix) {
		return ""
	}

	page, _ := c.List(ctx, prefix, "", 0) // after an error, the deletion reports the cause
	var names []string
	for _, e := range page.Entries {
		names = append(names, strings.TrimPrefix(e.Key, clientlist.Prefix))
	}
	return either(len(names) > 0, "; that has removed the ZeroMQ clients "+phrase.Some(names), "")
}
