package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"net"

	"github.com/kith-go/kith/httpapi/internal/credentials"
)

// readTokens returns the tokens of c, from its files or its options. Errors are of type *ConfigError.
func (c Config) readTokens() (token, readToken string, err error) {
	token, readToken = c.Options.Token, c.Options.ReadToken
	if c.TokenFile != "" {
		if token, err = credentials.ReadToken(c.TokenFile); err != nil {
			return "", "", &ConfigError{"TokenFile", err}
		}
	}
	if c.ReadTokenFile != "" {
		if readToken, err = credentials.ReadToken(c.ReadTokenFile); err != nil {
			return "", "", &ConfigError{"ReadTokenFile", err}
		}
	}

	if token != "" && token == readToken {
		err := errors.New("all rights and reading alone have the same token, so readers could write: give each its own, or omit the read token")
		return "", "", &ConfigError{"ReadTokenFile", err}
	}
	return token, readToken, nil
}

// readCertificate returns nil if c has no certificate. Errors are of type *ConfigError.
func (c Config) readCertificate() (*credentials.Certificate, error) {
	if c.CertFile == "" {
		return nil, nil
	}

	cert, err := credentials.ReadCertificate(c.CertFile, c.KeyFile)
	if credentials.IsKeyError(err) {
		return nil, &ConfigError{"KeyFile", err}
	}
	if err != nil {
		return nil, &ConfigError{"CertFile", err}
	}
	return cert, nil
}

// checkCertificate reads the certificate unless that would drain a pipe, which is left to Start.
func (c Config) checkCertificate() error {
	if credentials.IsPipe(c.CertFile) || credentials.IsPipe(c.KeyFile) {
		return nil
	}
	_, err := c.readCertificate()
	return err
}

// tlsListener is a listener on which [Serve] speaks TLS.
type tlsListener struct {
	net.Listener
	config *tls.Config
}

func newTLSConfig(cert *credentials.Certificate) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: []string{"http/1.1", "h2"}, // in the order of preference; see acceptHTTP2
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return cert.Pair(), nil
		},
	}
}

// followTokens passes new tokens from the files of c to api, until stop is called. opts are the
// options that api was created with.
func (c Config) followTokens(ctx context.Context, api *Handler, opts Options) (problems func() []string, stop func()) {
	full := credentials.TokenFile{Path: c.TokenFile, Token: opts.Token}
	read := credentials.TokenFile{Path: c.ReadTokenFile, Token: opts.ReadToken}
	tokens := new(credentials.Tokens)
	return tokens.Problems, tokens.Follow(ctx, api, full, read, opts.Logger)
}
