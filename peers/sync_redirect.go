package peers

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

const maxRedirects = 10

// redirects follows the redirects of one request. Once a redirect has left the origin of that
// request, no further request carries credentials, even if a later redirect returns to the origin.
type redirects struct {
	base http.Client // the caller's client

	// outside is the transport for all requests after a redirect has left the origin. It is nil
	// until then.
	outside http.RoundTripper
	// last is the origin of the latest request outside. The path and query are omitted, because they
	// may be secrets.
	last string
	// latest is the latest request, inside or outside.
	latest *http.Request
}

// client returns the client for the request.
func (r *redirects) client() *http.Client {
	client := r.base
	client.Transport, client.CheckRedirect = r, r.check
	return &client
}

func (r *redirects) transport() http.RoundTripper {
	if r.base.Transport == nil {
		return http.DefaultTransport
	}
	return r.base.Transport
}

// check is the client's CheckRedirect. If check permits a redirect, it also calls the caller's
// CheckRedirect.
func (r *redirects) check(req *http.Request, via []*http.Request) error {
	switch to := req.URL; {
	case len(via) >= maxRedirects:
		return fmt.Errorf("more than %d redirects", maxRedirects)
	case to.Scheme != "http" && to.Scheme != "https":
		return errors.New("refusing a redirect to a URL that does not begin with http:// or https://")
	case to.Scheme == "http" && via[len(via)-1].URL.Scheme == "https":
		return fmt.Errorf("refusing a redirect from https to %s", originOf(to))
	}

	if to := originOf(req.URL); r.outside != nil || to != originOf(via[0].URL) {
		if r.outside = withoutCredentials(r.transport()); r.outside == nil {
			return fmt.Errorf("refusing a redirect to another server, %s: the transport of SyncerConfig.Client may add credentials", to)
		}
		r.last = to
	} else {
		keepCredentials(req, via)
	}

	if r.base.CheckRedirect == nil {
		return nil
	}
	return r.base.CheckRedirect(req, via)
}

// keepCredentials restores the credentials that net/http drops in a redirect within the origin: the
// URL's user if the Location is absolute, and the token if the host name differs in case.
func keepCredentials(req *http.Request, via []*http.Request) {
	req.URL.User = cmp.Or(req.URL.User, via[len(via)-1].URL.User)
	if token := via[0].Header.Get("Authorization"); token != "" {
		req.Header.Set("Authorization", token)
	}
}

// RoundTrip implements http.RoundTripper. It sees the headers that a cookie jar or the caller's
// CheckRedirect has added.
func (r *redirects) RoundTrip(req *http.Request) (*http.Response, error) {
	r.latest = req
	transport := r.transport()
	if r.outside != nil {
		transport, req = r.outside, anonymous(req)
	}

	resp, err := transport.RoundTrip(req)
	if err != nil || resp == nil {
		return resp, err
	}
	if _, err := url.Parse(resp.Header.Get("Location")); err != nil && resp.StatusCode/100 == 3 {
		resp.Header.Del("Location") // net/http would quote the invalid URL in an error; without it, the status is reported
	}
	return resp, nil
}

// anonymous returns req with only the headers that any server may see. Referer is not among them,
// because it has the query of the previous URL.
func anonymous(req *http.Request) *http.Request {
	bare := req.Clone(req.Context())
	bare.Header = make(http.Header)
	for _, name := range []string{"Accept", "If-None-Match"} {
		if value := req.Header.Get(name); value != "" {
			bare.Header.Set(name, value)
		}
	}

	if user := req.URL.User; user != nil { // from the redirect, and meant for its target
		password, _ := user.Password()
		bare.SetBasicAuth(user.Username(), password)
	}
	return bare
}

// withoutCredentials returns a transport like rt that presents no client certificate. It returns nil
// if rt runs code of the caller that may add credentials, as the transports for OAuth do.
func withoutCredentials(rt http.RoundTripper) http.RoundTripper {
	t, ok := rt.(*http.Transport)
	//lint:ignore SA1019 callers may still set DialTLS
	if !ok || t.DialTLSContext != nil || t.DialTLS != nil {
		return nil
	}
	if c := t.TLSClientConfig; c == nil || len(c.Certificates) == 0 && c.GetClientCertificate == nil {
		return t
	}

	t = t.Clone()
	t.DisableKeepAlives = true

	// Do not share TLS sessions and HTTP/2 connections with rt, because they have presented the
	// certificate.
	c := t.TLSClientConfig
	c.Certificates, c.GetClientCertificate, c.ClientSessionCache, c.NextProtos = nil, nil, nil, nil
	t.TLSNextProto, t.Protocols = nil, new(http.Protocols)
	t.Protocols.SetHTTP1(true)
	return t
}

// originOf returns the scheme, host and port of a URL, without a default port.
func originOf(u *url.URL) string {
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), defaultPort)
}
