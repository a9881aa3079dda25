package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/registration"
	"github.com/kith-go/kith/service"
)

func (a *app) servicesCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "services [NAME]",
		GroupID: groupLocks,
		Short:   "list, watch and register the addresses of services",
		Long: `Lists the instances of all services, or of the service NAME: their addresses, nodes and
labels, and for those that have withdrawn, since when and why.

With NAME, the exit code is 8 if the service has no instances, and 3 if all have
withdrawn. For a service that is named like one of the commands below, write "--" first.

"kith services register" adds an instance. An instance that crashes or is cut off stays
listed until its session ends, so callers must expect an address that does not answer.
After an outage of the majority, instances can be missing for a moment. The instances of a
service are the members of the group service/NAME.

Over HTTP, GET /services/NAME returns the instances, or streams them as events. Without a
majority the status is 503, unless you add ?stale=true. To register, open a session, and
POST this to /groups/service/NAME:

  {"address": "10.0.0.9:6379", "labels": {"role": "replica"}}

Renew the session, and join again when it has ended. To withdraw, PUT the same with a
reason, as in "withdrawn": "loading". Add "fallback": true if callers may still use the
instance as a last resort.

Prometheus finds the instances through any agent, with the read-only token:

  scrape_configs:
    - job_name: api
      http_sd_configs:
        - url: http://10.0.0.1:2033/prometheus-sd/api
          authorization:
            credentials_file: /etc/prometheus/kith.token

Targets have the labels __meta_kith_node, and __meta_kith_label_KEY for each label of the
instance. If you map those, keep the prefix label_, or an instance could overwrite job and
__address__. /prometheus-sd lists all services, with the label __meta_kith_service.
?withdrawn=true includes withdrawn instances, marked by __meta_kith_withdrawn. While an
agent is down or has no majority, Prometheus keeps that agent's last targets.

When an instance dies, its series "up" disappears instead of becoming 0. So alert on:

  count(up{job="api"}) < 2 or absent(up{job="api"})`,
		Example: `  kith services
  kith services api --json | jq -r '.instances[].address'
  kith services watch api
  kith services register api 10.0.0.7:8080 --label zone=a -- ./apid`,
		Args: serviceArgs(cobra.MaximumNArgs(1)),
	}

	stale := cmd.Flags().Bool("stale", false, "read the agent's own copy, which needs no majority and may be behind")
	a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		registry := c.Services()
		if *stale {
			registry = registry.Stale()
		}
		if len(args) == 1 {
			return a.showService(ctx, registry, args[0])
		}

		views, err := registry.List(ctx)
		if err != nil {
			return err
		}
		return a.print(client.Services{Services: views}, func() { a.printServices(views...) })
	})

	cmd.AddCommand(a.servicesWatchCommand(), a.servicesRegisterCommand())
	flagsFirst(cmd)
	return cmd
}

// serviceArgs checks the arguments with count, and also checks that the first argument, if any, is
// a valid service name.
func serviceArgs(count cobra.PositionalArgs) cobra.PositionalArgs {
	return cobra.MatchAll(count, func(_ *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return registration.CheckName(args[0])
	})
}

func (a *app) showService(ctx context.Context, registry *service.Registry, name string) error {
	view, err := registry.Get(ctx, name)
	if err != nil {
		return err
	}

	code := either(len(view.Withdrawn) > 0, exitUnhealthy, exitAbsent)
	return a.printChecked(view, len(view.Instances) > 0, code, func() { a.printServices(view) })
}

func (a *app) printServices(views ...service.View) {
	if slices.ContainsFunc(views, func(v service.View) bool { return v.Stale }) {
		a.note("this is the agent's own copy, which may be out of date")
	}

	t, now := newTable("SERVICE", "ADDRESS", "NODE", "LABELS", "SINCE", "STATE"), time.Now()
	for _, view := range views {
		for _, i := range slices.Concat(view.Instances, view.Withdrawn) {
			state := either(i.Reason == "", cell{"serving", good}, cell{"withdrawn: " + i.Reason, bad})
			t.add(view.Name, orDash(i.Address), orDash(i.Node), orDash(labelList(i.Labels)), ago(i.Since, now), state)
		}
	}

	if len(t.rows) == 1 {
		a.note("no instance is registered")
		return
	}
	a.printTable(t)
}

// labelList returns labels as name=value, sorted and separated by commas.
func labelList(labels map[string]string) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		pairs = append(pairs, fmt.Sprintf("%s=%s", name, labels[name]))
	}
	return strings.Join(pairs, ",")
}

func (a *app) servicesWatchCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "watch NAME",
		Short: "print the addresses of a service, and again after each change",
		Long: `Prints the addresses of the instances that serve, on one line and separated by spaces,
and another line whenever they change. The line is empty if there are none. It runs until
it is interrupted, which is exit code 0.

If the agent stops, is silent or has lost the majority, kith continues with another one
of --api. If there is none, it says so on standard error, and waits: the last line still
holds.

With --json a line is the whole service, with labels, withdrawn instances and "stale".`,
		Example: `  kith services watch api
  kith services watch api | while read -r addresses; do ./reconfigure $addresses; done`,
		Args: serviceArgs(cobra.ExactArgs(1)),
	}
	return a.asksAgent(cmd, a.watchService)
}

func (a *app) watchService(ctx context.Context, c *client.Client, args []string) error {
	var last service.View
	for view, err := range c.Services().Watch(ctx, args[0]) {
		if err != nil {
			return err
		}

		if view.Stale && !last.Stale {
			a.note("kith: no agent is current; the list may be out of date")
		} else if last.Stale && !view.Stale {
			a.note("the agent at %s is current", c.URL())
		}

		addresses := view.Addresses()
		if a.asJSON || last.Name == "" || !slices.Equal(addresses, last.Addresses()) {
			if err := a.printLine(view, func() string { return strings.Join(addresses, " ") }); err != nil {
				return err
			}
		}
		last = view
	}
	return nil
}
