package openstack

import (
	"errors"
	"io/fs"
	"net/http"
	"net/url"
	"strings"

	"github.com/kith-go/kith/internal/base/redact"
)

// hideSecrets removes the credentials from the error of a login. Services and gateways may quote
// the request in their reply, and errors may quote that reply.
func (s settings) hideSecrets(err error) error {
	if err == nil {
		return nil
	}

	gateway, _ := s.identity.User.Password()
	secrets := []string{s.auth.Password, s.auth.TokenID, s.auth.ApplicationCredentialSecret, gateway}
	reply, ok := errors.AsType[*Error](err)
	if !ok {
		return redact.Error(err, secrets...)
	}

	for _, secret := range secrets {
		reply.Message = redact.Replace(reply.Message, secret, redact.Mask)
	}
	return reply
}

// withoutSecretPath hides the path in the error of a file that cannot be opened, unless the text
// clearly is a path. The setting may hold the content of the file instead of its name.
func withoutSecretPath(err error) error {
	failed, ok := errors.AsType[*fs.PathError](err)
	if !ok {
		return err
	}

	shown := redact.Mask
	if !strings.ContainsAny(failed.Path, "\n{") && !strings.HasPrefix(failed.Path, "-----") {
		shown = redact.SecretPath(failed.Path)
	}
	return &fs.PathError{Op: failed.Op, Path: shown, Err: failed.Err}
}

// basicAuth adds the user and password of a URL to the requests to its host.
type basicAuth struct {
	url  *url.URL
	next http.RoundTripper
}

// RoundTrip implements [http.RoundTripper].
func (b basicAuth) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme == b.url.Scheme && r.URL.Host == b.url.Host {
		password, _ := b.url.User.Password()
		r = r.Clone(r.Context())
		r.SetBasicAuth(b.url.User.Username(), password)
	}
	return b.next.RoundTrip(r)
}
