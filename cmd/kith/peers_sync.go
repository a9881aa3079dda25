package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/redact"
	"github.com/kith-go/kith/internal/net/secret"
	"github.com/kith-go/kith/internal/node/setup/locate"
	"github.com/kith-go/kith/peers"
)

// syncFlags are the flags of kith peers sync.
type syncFlags struct {
	url, apiKeyFile, output string
	force                   bool
}

func (a *app) peersSyncCommand() *cobra.Command {
	var sf syncFlags
	cmd := &cobra.Command{
		Use:   "sync",
		Short: "fetch the peers file from a server, once",
		Long: `Fetches the list of peers from a server and writes it to the peers file if it differs. It
refuses a list with faults, or with less than half of the present peers, unless --force
is given. An agent does this by itself every minute if $PEERS_SYNC_URL is set.

Without --output it writes the file that a node would use; if there is none it creates
peers.json in the working directory (or $PEERS_PATH). It leaves a file alone that has
another label, or other ports on the same hosts.

The API key is sent as X-Api-Key. It comes from --api-key-file, or else from
$PEERS_SYNC_APIKEY. $PEERS_SYNC_TOKEN is sent as "Authorization: Bearer TOKEN". Both
variables are only sent to the server of $PEERS_SYNC_URL.`,
		Example: `  PEERS_SYNC_URL=https://config.example/peers.json PEERS_SYNC_APIKEY=… kith peers sync
  kith peers sync --url https://config.example/peers.json --output -`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.syncPeers(cmd.Context(), sf) },
	}
	f := cmd.Flags()
	f.StringVar(&sf.url, "url", "", "the `URL` of the list (default $PEERS_SYNC_URL)")
	f.StringVar(&sf.apiKeyFile, "api-key-file", "", "`file` with the API key (default: $PEERS_SYNC_APIKEY)")
	f.StringVarP(&sf.output, "output", "o", "", "write to this `file`, - for standard output (default: the file that a node would use)")
	f.BoolVar(&sf.force, "force", false, "accept a list with faults, or with less than half of the peers, and replace a file that is damaged")
	return cmd
}

func (a *app) syncPeers(ctx context.Context, sf syncFlags) error {
	address := strings.TrimSpace(cmp.Or(sf.url, a.getenv("PEERS_SYNC_URL")))
	if address == "" {
		return usageError(errors.New("there is no URL to fetch from: give --url, or set $PEERS_SYNC_URL"))
	}
	cfg, err := a.syncerConfig(address, sf.apiKeyFile)
	if err != nil {
		return err
	}
	fetched, err := fetchList(ctx, cfg, sf.force)
	if err != nil {
		return fmt.Errorf("%s: %w", cmp.Or(serverName(address), sf.urlSource()), err)
	}
	if sf.output == "-" {
		return a.printJSON(fetched, "  ")
	}
	path, err := a.editPath(sf.output, true)
	if err != nil {
		return err
	}
	options := fileOptions{create: true, replace: sf.force, force: sf.force}
	done, err := editFile(ctx, path, options, func(list *peers.Peers) error {
		if len(fetched.Peers)*2 < len(list.Peers) && !sf.force {
			return fmt.Errorf("the server's list has %s, the present one has %d: refused as a likely mistake, unless --force is given",
				phrase.Count(len(fetched.Peers), "peer"), len(list.Peers))
		}
		if sf.output == "" && !sf.force && locate.OtherCluster(fetched, list) {
			return fmt.Errorf("%s has the list of another cluster: name the right file with --output, or replace this one with --force", path)
		}
		*list = *fetched
		return nil
	})
	if err != nil {
		return err
	}
	return a.print(done, func() { a.printEdited(done) })
}

// syncerConfig returns the settings for the server at address. Only the server of $PEERS_SYNC_URL
// gets the credentials of the environment.
func (a *app) syncerConfig(address, keyFile string) (peers.SyncerConfig, error) {
	cfg := peers.SyncerConfig{URL: address, APIKeySource: "--api-key-file or $PEERS_SYNC_APIKEY", TokenSource: "$PEERS_SYNC_TOKEN"}
	key, token := a.getenv("PEERS_SYNC_APIKEY"), a.getenv("PEERS_SYNC_TOKEN")

	if sameServer(address, strings.TrimSpace(a.getenv("PEERS_SYNC_URL"))) {
		cfg.APIKey, cfg.Token = key, token
	} else {
		cfg.TokenSource += " with $PEERS_SYNC_URL"
		if key != "" && keyFile == "" {
			a.note("$PEERS_SYNC_APIKEY is for $PEERS_SYNC_URL and not sent elsewhere; use --api-key-file")
		}
		if token != "" {
			a.note("$PEERS_SYNC_TOKEN is for $PEERS_SYNC_URL and not sent elsewhere")
		}
	}

	if keyFile != "" {
		var err error
		if cfg.APIKey, err = secret.LoadLine(keyFile); err != nil && !errors.Is(err, secret.ErrEmpty) { // a server may need no key
			return cfg, fmt.Errorf("--api-key-file: %w", err)
		}
	}
	return cfg, nil
}

// sameServer reports whether two URLs name the same server.
func sameServer(a, b string) bool {
	u, errU := url.Parse(a)
	v, errV := url.Parse(b)
	return errU == nil && errV == nil && u.Scheme == v.Scheme && strings.EqualFold(u.Host, v.Host)
}

// urlSource names the setting that has the URL.
func (sf syncFlags) urlSource() string {
	if sf.url != "" {
		return "--url"
	}
	return "$PEERS_SYNC_URL"
}

// serverName returns a URL without its user and query. It returns "" for text that is not the URL
// of a server, which may be the API key.
func serverName(address string) string {
	u, err := redact.ParseURL(address)
	if err != nil || u.Host == "" {
		return ""
	}

	u.User, u.RawQuery, u.Fragment = nil, "", ""
	return redact.URL(u.String())
}
