package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/spf13/pflag"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
)

// apiFlags adds the flags of kith agent for its HTTP API.
func apiFlags(f *pflag.FlagSet, c *httpapi.Config) {
	f.StringVar(&c.Addr, "http", client.DefaultAddr, "serve the HTTP API at `host:port`; port 0 chooses one, \"off\" leaves only the unix socket")
	f.StringVar(&c.TokenFile, "http-token-file", "", "`file` with the token that HTTP clients must send; required except on the loopback interface (default with a cluster key: a new one in http.token in the state directory)")
	f.StringVar(&c.ReadTokenFile, "http-read-token-file", "", "`file` with another token, which allows only to read")
	f.BoolVar(&c.Open, "http-open", false, "give all rights to every user of this machine, without a token")
	f.StringVar(&c.CertFile, "http-cert-file", "", "serve --http with TLS, with the certificate in this PEM `file`; a renewed one needs no restart")
	f.StringVar(&c.KeyFile, "http-key-file", "", "a PEM `file` with the private key of --http-cert-file (default: the same file)")
	f.StringVar(&c.HealthAddr, "health", "", "serve /livez, /readyz and /metrics, and nothing else, at `host:port` to everyone, without a token")
}

// apiFlagNames are the flags for the fields of httpapi.Config.
var apiFlagNames = map[string]string{
	"Addr":          "--http",
	"TokenFile":     "--http-token-file",
	"ReadTokenFile": "--http-read-token-file",
	"CertFile":      "--http-cert-file",
	"KeyFile":       "--http-key-file",
	"HealthAddr":    "--health",
}

// listenForAPI checks the flags for the API and opens its port, before the node starts. It sets
// c.Listener unless the port is off.
func listenForAPI(ctx context.Context, c *httpapi.Config) (err error) {
	c.Addr = cmp.Or(c.Addr, httpapi.Off)
	switch off := c.Addr == httpapi.Off; {
	case c.Open && hasTokenFile(*c):
		return usageError(errors.New("--http-open and tokens exclude each other"))
	case off && len(c.Options.Proxies) > 0:
		return usageError(errors.New("--proxy needs the HTTP API, which --http off disables"))
	case off && c.CertFile != "":
		return usageError(errors.New("--http-cert-file needs the HTTP API, which --http off disables"))
	case c.KeyFile != "" && c.CertFile == "":
		return usageError(errors.New("--http-key-file needs --http-cert-file"))
	}

	c.Listener, err = c.Listen(ctx)
	if _, _, malformed := net.SplitHostPort(c.Addr); err != nil && malformed != nil && c.Addr != httpapi.Off {
		return usageError(withAPIFlag(err))
	}
	return withAPIFlag(err)
}

func hasTokenFile(c httpapi.Config) bool { return c.TokenFile != "" || c.ReadTokenFile != "" }

// withAPIFlag names the flag in an error about a field of httpapi.Config.
func withAPIFlag(err error) error {
	if e, ok := errors.AsType[*httpapi.ConfigError](err); ok && apiFlagNames[e.Field] != "" {
		return fmt.Errorf("%s: %w", apiFlagNames[e.Field], e.Err)
	}
	return err
}
