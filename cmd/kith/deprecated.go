package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/transport"
)

// This file keeps the command lines of 0.2.0 working. Help and completion do not show them.
// docs/reference/older-upgrades.md lists their replacements.

// warnDeprecated names the replacement of an old form, to people only: in a script, cron would
// mail the line, and 2>&1 would mix it into the output.
func (a *app) warnDeprecated(old, replacement string) {
	if isTerminal(a.stderr) {
		a.note("kith: %s is deprecated; use %s", old, replacement)
	}
}

// breakCommand is kith revoke under its former name.
func (a *app) breakCommand() *cobra.Command {
	cmd := a.revokeCommand()
	cmd.Use = "break lock|group NAME"
	cmd.Long = "Deprecated: use \"kith revoke\".\n\n" + cmd.Long
	cmd.Hidden = true
	cmd.PreRun = func(*cobra.Command, []string) { a.warnDeprecated("kith break", "kith revoke") }
	return cmd
}

// addFoundersFlag adds the former name of --bootstrap-voters to kith agent.
func (a *app) addFoundersFlag(agent *cobra.Command) {
	f := agent.Flags()
	f.AddFlag(&pflag.Flag{
		Name:   "founders",
		Value:  f.Lookup("bootstrap-voters").Value,
		Hidden: true,
	})

	agent.PreRun = func(*cobra.Command, []string) {
		if f.Changed("founders") {
			a.warnDeprecated("--founders", "--bootstrap-voters")
		}
	}
}

// "kith call PEER SUBJECT [BODY]" is the former "kith call --peer PEER SUBJECT [BODY]". With two
// arguments it looks like "kith call SUBJECT BODY", which takes precedence: the old form applies
// only to command lines that would otherwise fail without running anything.

// mayNamePeer reports whether the flags and arguments can be those of the old form.
func (c *caller) mayNamePeer(args []string) bool {
	newFlags := c.peer != "" || c.options.LeaderOf != "" || c.options.Idempotent || c.options.Nearest
	return !newFlags && len(args) >= 2 && args[1] != "-"
}

// mustNamePeer reports whether the command line is valid in the old form only.
func (c *caller) mustNamePeer(args []string) bool {
	return c.mayNamePeer(args) && (len(args) == 3 || len(args) == 2 && c.options.OneWay)
}

// callNamedPeer runs the old form.
func (c *caller) callNamedPeer(ctx context.Context, agent *client.Client, args []string) error {
	c.warnDeprecated("kith call PEER SUBJECT", "kith call --peer PEER SUBJECT")
	c.peer = args[0]
	return c.call(ctx, agent, args[1:])
}

// fallBackToPeer is called after "kith call A B" has failed with err. If no node offers the
// function A, but a node named A handles B, it runs the old form. Otherwise it returns err, and
// leaves standard input unread.
func (c *caller) fallBackToPeer(ctx context.Context, agent *client.Client, args []string, err error) error {
	// While a peer is down, a short timeout expires before the agent stops looking for a handler.
	timedOut := errors.Is(err, transport.ErrTimedOut)
	notFound := timedOut || errors.Is(err, transport.ErrNoHandler)
	if !c.mayNamePeer(args) || !notFound || kith.OutcomeOf(err) != kith.NotDone {
		return err
	}

	handles, peerErr := c.peerHandles(ctx, agent, args[0], args[1])
	if !handles && peerErr == nil || timedOut && mayBeFunction(ctx, agent, args[0]) {
		return err
	}
	if peerErr != nil {
		return peerErr
	}
	return c.callNamedPeer(ctx, agent, args)
}

// peerHandles reports whether there is a node with the name that handles the subject. It returns
// an error if there is such a node, but it does not answer.
func (c *caller) peerHandles(ctx context.Context, agent *client.Client, name, subject string) (bool, error) {
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()

	options := client.CallOptions{Timeout: c.options.Timeout, FailFast: c.options.FailFast}
	reply, err := agent.Request(ctx, name, transport.SubjectInfo, nil, options)
	if errors.Is(err, transport.ErrUnreachable) || errors.Is(err, transport.ErrTimedOut) || errors.Is(err, kith.ErrUnknown) {
		err := fmt.Errorf("call: no node handles %q, and the peer with that name cannot be reached (not done)", name)
		return false, &exitError{exitPeerDown, err}
	}

	var info transport.Info
	if err != nil || json.Unmarshal(reply.Body, &info) != nil {
		return false, nil
	}
	return slices.ContainsFunc(info.Subjects, func(s transport.SubjectStats) bool {
		return s.Subject == subject
	}), nil
}

// mayBeFunction reports false if the agent confirms that no node offers the function.
func mayBeFunction(ctx context.Context, agent *client.Client, name string) bool {
	all, err := agent.Functions(ctx)
	return err != nil || slices.ContainsFunc(all.Functions, func(f client.Function) bool {
		return f.Name == name
	})
}

// statusOutput is the output of kith status --json.
type statusOutput struct {
	client.Status
	// Agreement repeats Consensus for scripts written for 0.2.0.
	//lint:ignore SA1019 the command still prints it
	Agreement *httpapi.Agreement `json:"agreement,omitempty"`
}

// withAgreement returns s with the field that 0.2.0 printed instead of Consensus.
func withAgreement(s client.Status) statusOutput {
	output := statusOutput{Status: s}
	_ = httpwire.Convert(s.Consensus, &output.Agreement) // its fields have the same names and types

	if old := output.Agreement; old != nil && old.State == "bootstrapping" {
		old.State = "founding"
	}
	return output
}
