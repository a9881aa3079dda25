package main

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
)

func (a *app) uiCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "ui",
		GroupID: groupNode,
		Short:   "print the address of the status page",
		Long: `Prints the address of the agent's status page, for a browser on this machine. It shows
whether the cluster is healthy, and if not, which node is sick, why, and what to do; and
locks, groups, keys, functions, scheduled calls and latencies.

The address contains the agent's token, which gives all rights. Do not share it, and copy
it into the browser: other users of this machine can see the arguments of commands. With
the token of --http-read-token-file as --token-file, the page only reads.

To see the page of another machine, run "kith ui" there, and forward its port:
ssh -L PORT:127.0.0.1:PORT HOST`,
		Example: `  kith ui`,
		Args:    cobra.NoArgs,
	}
	a.agentFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		address, err := a.agentAddress()
		if err != nil {
			return err
		}
		c, err := a.clientAt(address)
		if err != nil {
			return err
		}
		defer c.Close()
		if _, err := c.Status(cmd.Context()); err != nil { // the agent must be running, and accept the token
			return err
		}
		page, err := pageAddress(address)
		if err != nil {
			return err
		}
		return a.print(struct {
			URL string `json:"url"`
		}{page}, func() { a.say("%s", page) })
	}
	return cmd
}

// pageAddress returns the address of the status page of an agent. The token is in the fragment, which browsers do not send.
func pageAddress(agent agentAddress) (string, error) {
	base, _, _ := strings.Cut(agent.api, ",")
	if strings.HasPrefix(base, "unix:") {
		return "", errors.New("the agent serves browsers only over TCP: omit --api, or start it with --http 127.0.0.1:2033 (httpapi.Config.Addr)")
	}
	if !strings.Contains(base, "://") {
		base = either(agent.caFile != "", "https://", "http://") + base
	}
	base = strings.NewReplacer("//0.0.0.0:", "//localhost:", "//[::]:", "//localhost:").Replace(base) // the agent listens on all addresses
	if !isThisMachine(base) {
		return "", fmt.Errorf("%s is not a loopback address, and the status page is only for browsers on the machine of the agent: see kith ui --help", base)
	}
	page := strings.TrimRight(base, "/") + "/ui"
	if agent.tokenFile == "" {
		return page, nil
	}
	token, err := readToken(agent.tokenFile)
	return page + "#token=" + url.QueryEscape(token), err
}
