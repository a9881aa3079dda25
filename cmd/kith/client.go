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

	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/net/secret"
)

// agentFlags adds the flags that say which agent a command asks.
func (a *app) agentFlags(f *pflag.FlagSet) {
	f.StringVar(&a.api, "api", "", "the agent to ask, `host:port`, a URL or unix:PATH, or several with commas (default $KITH_API, else this user's agent on this machine, else "+httpapi.DefaultAddr+")")
	f.StringVar(&a.tokenFile, "token-file", "", "`file` with the token for it (default $KITH_TOKEN_FILE)")
}

// agentAddress is where a command reaches the agent that it asks.
type agentAddress struct {
	dial, token string // for [httpapi.NewClient]
	// api and tokenFile are for programs that the command starts, which may not know unix sockets. tokenFile is "" if no token is known.
	api, tokenFile string
}

// env returns the environment variables for programs that ask the same agent.
func (a agentAddress) env() []string {
	env := []string{"KITH_API=" + a.api}
	if a.tokenFile != "" {
		env = append(env, "KITH_TOKEN_FILE="+a.tokenFile)
	}
	return env
}

// agentAddress returns the address of the agent, from the flags, else the environment, else the agents of this user. Those are reached at
// their unix sockets, also if their addresses are given: another program may use the address when the agent has ended.
func (a *app) agentAddress() (found agentAddress, err error) {
	found.api = cmp.Or(a.api, a.getenv("KITH_API"))
	found.tokenFile = cmp.Or(a.tokenFile, a.getenv("KITH_TOKEN_FILE"))
	own := a.ownAgents()
	if found.api == "" && found.tokenFile == "" {
		chosen, ok, err := chooseAgent(own)
		if err != nil {
			return found, err
		}
		if ok {
			found.dial = "unix:" + chosen.socket()
			found.api = cmp.Or(chosen.url, found.dial)
			found.tokenFile, err = existing(filepath.Join(chosen.dir, tokenFile))
			return found, err
		}
	}
	found.api = cmp.Or(found.api, httpapi.DefaultAddr)
	addresses := strings.Split(found.api, ",")
	sockets, ownToken := 0, ""
	for i, address := range addresses {
		host := strings.TrimRight(strings.TrimPrefix(strings.TrimSpace(address), "http://"), "/")
		j := slices.IndexFunc(own, func(o ownAgent) bool { return o.url == "http://"+host })
		if j < 0 || !own[j].socketOnly && !own[j].runs() && answers("tcp", host) {
			continue
		}
		if token := filepath.Join(own[j].dir, tokenFile); found.tokenFile == "" || found.tokenFile == token {
			addresses[i], ownToken = "unix:"+own[j].socket(), token
			sockets++
		}
	}
	found.dial = strings.Join(addresses, ",")
	switch {
	case sockets < len(addresses) && found.tokenFile != "":
		found.token, err = readToken(found.tokenFile)
	case sockets == 1 && len(addresses) == 1:
		found.tokenFile, err = existing(ownToken)
	}
	return found, err
}

// existing returns path if there is such a file, else "".
func existing(path string) (string, error) {
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return path, err
}

// client returns a client for the agent. It has the ID in $KITH_CLIENT_ID, so that lists mark what a script's own
// kith lock or kith run holds.
func (a *app) client() (*httpapi.Client, error) {
	address, err := a.agentAddress()
	if err != nil {
		return nil, err
	}
	return a.clientAt(address)
}

func (a *app) clientAt(address agentAddress) (*httpapi.Client, error) {
	c, err := httpapi.NewClient(address.dial, address.token)
	if err != nil {
		return nil, usageError(fmt.Errorf("%s: %w", either(a.api != "", "--api", "$KITH_API"), err))
	}
	return c.As(a.getenv("KITH_CLIENT_ID")), nil
}

// asksAgent completes a command that asks an agent: do runs with a client for it.
func (a *app) asksAgent(cmd *cobra.Command, do func(context.Context, *httpapi.Client, []string) error) *cobra.Command {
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

// readToken reads a token file.
func readToken(path string) (string, error) {
	token, err := secret.LoadToken(path)
	if errors.Is(err, secret.ErrEmpty) {
		return "", fmt.Errorf("token file %w; fill it with a long random word, such as: kith keygen --force --output %s", err, path)
	}
	if err != nil {
		return "", fmt.Errorf("token file: %w", err)
	}
	return token, nil
}
