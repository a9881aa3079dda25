package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/flagvalue"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/net/secret"
	"github.com/kith-go/kith/internal/node/setup/apidir"
)

// agentFlags adds the flags that say which agent a command asks.
func (a *app) agentFlags(f *pflag.FlagSet) {
	f.Var(flagvalue.Last(&a.api), "api", "the agent to ask, `host:port`, a URL or unix:PATH, or several with commas (default $KITH_API, else this user's node on this machine, else "+client.DefaultAddr+")")
	f.StringVar(&a.node, "node", "", "instead of --api, the `name` of one of this user's nodes on this machine (default $KITH_NODE)")
	f.StringVar(&a.tokenFile, "token-file", "", "`file` with the token for it (default $KITH_TOKEN_FILE)")
	f.StringVar(&a.caFile, "ca-file", "", "use TLS, and trust the certificates in this PEM `file` (default $KITH_CA_FILE)")
}

// agentAddress describes how a command reaches its agent.
type agentAddress struct {
	dial, token string // arguments of [client.New]; token is "" or was read from tokenFile
	caFile      string

	// api and tokenFile are also passed to child processes. The fields api and dial are separate
	// because a child might not support unix sockets. tokenFile is "" if no token is known.
	api, tokenFile string

	own ownNode // zero unless the command has found the node by itself
}

// env returns the environment variables for programs that ask the same agent.
func (a agentAddress) env() []string {
	api := a.api
	if strings.HasPrefix(api, "https:") && strings.HasPrefix(a.dial, "unix:") {
		api = a.dial // a child process might not trust the certificate
	}

	env := []string{"KITH_API=" + api}
	if a.tokenFile != "" {
		env = append(env, "KITH_TOKEN_FILE="+a.tokenFile)
	}
	if a.caFile != "" {
		env = append(env, "KITH_CA_FILE="+a.caFile)
	}
	return env
}

// namesAgent reports whether the user has said which agent to ask.
func (a *app) namesAgent() bool {
	return cmp.Or(a.api, a.node, a.getenv("KITH_API"), a.getenv("KITH_NODE")) != ""
}

// agentAddress returns the address of the agent. It looks first at the flags, then at the
// environment, and then for this user's nodes on this machine.
func (a *app) agentAddress() (agentAddress, error) {
	if a.api != "" && a.node != "" {
		return agentAddress{}, usageError(errors.New("--api and --node exclude each other"))
	}

	found := agentAddress{
		api:       a.api,
		tokenFile: cmp.Or(a.tokenFile, a.getenv("KITH_TOKEN_FILE")),
		caFile:    cmp.Or(a.caFile, a.getenv("KITH_CA_FILE")),
	}
	if a.api == "" && a.node == "" {
		if err := flagvalue.Joined(&found.api).Set(a.getenv("KITH_API")); err != nil {
			return found, usageError(fmt.Errorf("$KITH_API: %w", err))
		}
	}
	own := a.ownNodes()

	if name := cmp.Or(a.node, a.getenv("KITH_NODE")); a.node != "" || name != "" && found.api == "" {
		node, err := a.nodeNamed(own, name)
		if err != nil {
			return found, err
		}
		return found.at(node)
	}

	if found.api == "" {
		node, ok, err := chooseNode(own, a.defaults.addr)
		if found.tokenFile != "" && (!ok || !node.runs() || node.URL == "" || answers("tcp", a.defaults.addr)) {
			ok, err = false, nil // the token is for the agent at the default address
		}
		if err != nil {
			return found, err
		}
		if ok {
			return found.at(node)
		}
		found.api = a.defaults.addr
	}
	return found.throughSockets(filter(own, isPrimary))
}

// at returns the address with which to reach the given node, one of this user's nodes. If the user
// has chosen a token, the command connects over TCP, because the unix socket ignores tokens.
func (a agentAddress) at(node ownNode) (_ agentAddress, err error) {
	a.own, a.dial = node, "unix:"+node.Socket
	a.api = cmp.Or(node.URL, a.dial)

	ownToken := filepath.Join(node.Home, apidir.TokenFile)
	chosenToken := a.tokenFile != "" && a.tokenFile != ownToken
	if !chosenToken {
		a.tokenFile, err = existing(ownToken)
	}

	// A node that could not create its socket is reached over TCP, too.
	if node.URL != "" && (chosenToken && node.runs() || node.Socket == "") {
		a.dial = node.URL
		if err == nil && a.tokenFile != "" {
			a.token, err = readToken(a.tokenFile)
		}
	}
	return a, err
}

// throughSockets completes an address that the user has given. It replaces the addresses of this
// user's nodes with their unix sockets, because another program may have taken the TCP address of a
// node that has stopped.
func (a agentAddress) throughSockets(own []ownNode) (_ agentAddress, err error) {
	addresses := strings.Split(a.api, ",")
	sockets, ownToken := 0, ""
	for i, address := range addresses {
		node, ok := nodeAt(own, address)
		if !ok {
			continue
		}
		if token := filepath.Join(node.Home, apidir.TokenFile); a.tokenFile == "" || a.tokenFile == token {
			addresses[i], ownToken = "unix:"+node.Socket, token
			sockets++
		}
	}

	a.dial = strings.Join(addresses, ",")
	switch {
	case sockets < len(addresses) && a.tokenFile != "":
		a.token, err = readToken(a.tokenFile)
	case sockets == 1 && len(addresses) == 1:
		a.tokenFile, err = existing(ownToken)
	}
	return a, err
}

// nodeAt returns the node of this user that has the given TCP address. It also reports whether the
// command should use that node's unix socket instead of the address.
func nodeAt(own []ownNode, address string) (ownNode, bool) {
	found := filter(own, func(o ownNode) bool { return o.listensAt(address) && o.Socket != "" })
	if i := slices.IndexFunc(found, ownNode.runs); i >= 0 {
		return found[i], true
	}
	if len(found) == 0 {
		return ownNode{}, false
	}

	_, host, _ := strings.Cut(found[0].URL, "://")
	return found[0], found[0].SocketOnly || !answers("tcp", host)
}

// existing returns path if there is such a file, else "".
func existing(path string) (string, error) {
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return path, err
}

// client returns a client for the agent. It uses the ID in $KITH_CLIENT_ID, which "kith lock" and
// "kith run" pass to the scripts that they start. Listings in such a script can then mark the locks
// and group positions that belong to the parent command.
func (a *app) client() (*client.Client, error) {
	address, err := a.agentAddress()
	if err != nil {
		return nil, err
	}
	return a.clientAt(address)
}

func (a *app) clientAt(address agentAddress) (*client.Client, error) {
	if _, err := client.New(address.dial, address.token); err != nil {
		return nil, usageError(fmt.Errorf("%s: %w", either(a.api != "", "--api", "$KITH_API"), err))
	}

	c, err := address.newClient()
	if err != nil {
		return nil, err
	}
	return c.As(a.getenv("KITH_CLIENT_ID")), nil
}

func (a agentAddress) newClient() (*client.Client, error) {
	var options []client.Option
	if a.token != "" {
		options = append(options, client.WithTokenFile(a.tokenFile))
	}
	if a.caFile != "" {
		options = append(options, client.WithCAFile(a.caFile))
	}

	return client.New(a.dial, a.token, options...)
}

// asksAgent adds to cmd the flags that choose an agent. When cmd runs, it creates a client c for
// that agent, and calls do(ctx, c, args).
func (a *app) asksAgent(cmd *cobra.Command, do func(context.Context, *client.Client, []string) error) *cobra.Command {
	a.agentFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := a.client()
		if err != nil {
			return err
		}
		defer c.Close()
		return do(cmd.Context(), c, args)
	}
	return cmd
}

// noAgent reports whether err means that no agent answers. It returns false if there is an agent,
// but this user lacks the permission to connect or does not trust the agent's certificate.
func noAgent(err error) bool {
	_, unreachable := errors.AsType[*client.UnreachableError](err)
	return unreachable && !errors.Is(err, client.ErrTLS) && !errors.Is(err, fs.ErrPermission)
}

// localRemedy says why a command has found no node on this machine. If the reason is unknown, it
// returns fallback.
func (a *app) localRemedy(fallback string) string {
	if cmp.Or(a.api, a.getenv("KITH_API")) != "" && a.node == "" {
		return fallback
	}
	return a.withOtherNodes(cmp.Or(a.withoutAPI(cmp.Or(a.node, a.getenv("KITH_NODE"))), a.unreadable(), fallback))
}

// explainNoAgent returns the text of an error. If no agent has answered, and the reason can be
// found on this machine, that reason replaces the general advice to start an agent.
func (a *app) explainNoAgent(err error) string {
	text := phrase.Error(err)
	failed, ok := errors.AsType[*outcome.Error](err)
	if !ok || !noAgent(err) || failed.Hint == "" {
		return text
	}
	return strings.Replace(text, failed.Hint, a.localRemedy(failed.Hint), 1)
}

// readToken reads a token file.
func readToken(path string) (string, error) { return secret.LoadTokenFile(path) }
