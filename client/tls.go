package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/net/certfile"
)

// handshakeTimeout limits the TLS handshake.
const handshakeTimeout = 10 * time.Second

// ErrTLS matches an [*UnreachableError] if a server answered but the TLS handshake failed: the
// server's certificate was rejected, or the server does not speak TLS. Nothing was sent.
var ErrTLS = errors.New("TLS has failed")

// WithTLS makes the client use this configuration for TLS, and use TLS for addresses without a
// scheme. It has no effect on unix sockets, and cannot be combined with [WithTransport]. A nil
// config does not turn TLS on.
func WithTLS(config *tls.Config) Option {
	return func(c *Client) { c.setup.tls = config.Clone() }
}

// WithCAFile makes the client trust the certificates in a PEM file instead of the system's
// certificates, and use TLS for addresses without a scheme. Each new connection reads the file
// again, unless it goes through a proxy. [New] fails if the file has no certificate, or one that
// cannot be used. WithCAFile cannot be combined with [WithTransport].
func WithCAFile(path string) Option {
	return func(c *Client) { c.setup.caFile = path }
}

// setup holds the settings that options record and that New applies afterwards.
type setup struct {
	tls       *tls.Config
	caFile    string
	tokenFile string
	needsDNS  bool // all agents have host names
}

func (s setup) wantsTLS() bool { return s.tls != nil || s.caFile != "" }

// configureTLS applies the options for TLS to the default transport.
func (s setup) configureTLS(t *http.Transport) error {
	t.TLSClientConfig = s.tls
	if s.caFile == "" {
		return nil
	}

	files := new(certfile.Reader)
	roots, err := files.Roots(s.caFile)
	if err != nil {
		return fmt.Errorf("kith: CA file: %w", err)
	}
	config := new(tls.Config)
	if s.tls != nil {
		config = s.tls.Clone()
	}
	config.RootCAs = roots
	t.TLSClientConfig = config.Clone() // for proxies; package http changes it

	t.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		config := config.Clone()
		if roots, err := files.Roots(s.caFile); err == nil { // on failure, keep the roots that New loaded
			config.RootCAs = roots
		}
		return s.dialTLS(ctx, network, addr, config)
	}
	return nil
}

// tlsFailure returns what has failed in a TLS handshake, and the remedy. Both are "" for other errors.
func tlsFailure(err error) (what, remedy string) {
	const refused = "its certificate is not accepted"
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	_, name := errors.AsType[x509.HostnameError](err)
	_, invalid := errors.AsType[*tls.CertificateVerificationError](err)
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	op, _ := errors.AsType[*net.OpError](err)

	switch {
	case unknown:
		return refused, "name the authority that has signed it with --ca-file, $KITH_CA_FILE or client.WithCAFile"
	case name:
		return refused, "use a name or an address that the certificate has, or give the server a certificate for this one"
	case invalid:
		return refused, "renew the certificate of the server, or check the clock of this machine"
	case plain, errors.Is(err, http.ErrSchemeMismatch):
		return "it does not speak TLS", "use an address with http://, or give the server a certificate"
	case op != nil && op.Op == "remote error": // an alert
		return "it has refused the TLS handshake", "see whether it requires a client certificate"
	}
	return "", ""
}

// remedyFor returns the advice for a request that has reached no agent.
func remedyFor(base string, err error) string {
	if _, remedy := tlsFailure(err); remedy != "" {
		return remedy
	}

	switch denied := errors.Is(err, fs.ErrPermission); {
	case denied && strings.HasPrefix(base, socketScheme):
		return "only the user that runs the node, and root, can use its socket: run as that user, or use the TCP port with a token"
	case denied:
		return "a firewall or a security policy of this machine forbids the connection"
	}
	return "is the node running? ask it as its user and with its $STATE_DIRECTORY, or name its API with --api or $KITH_API"
}
