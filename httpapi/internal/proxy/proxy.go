// Package proxy is the reverse proxy of the HTTP API. It forwards the requests below one path to
// another server, with WebSocket and streams. Package httpapi decides who may use it, and finds the
// target.
package proxy

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/redact"
	"github.com/kith-go/kith/internal/base/textfile"
	"github.com/kith-go/kith/internal/net/httpreuse"
	"github.com/kith-go/kith/internal/net/lookup"
)

// ParseTarget returns the URL of a target, which is given as a URL or as host:port.
func ParseTarget(text string) (*url.URL, error) {
	target, err := parseTarget(text)
	if err != nil && textfile.IsQuoted(text) {
		return nil, textfile.ErrQuoted
	}
	return target, err
}

func parseTarget(text string) (*url.URL, error) {
	if _, _, err := net.SplitHostPort(text); err != nil && !strings.Contains(text, "://") {
		return nil, fmt.Errorf("%.100q is neither a URL nor host:port", redact.Value(text))
	}

	base, err := httpwire.ParseBase(text)
	if err != nil {
		return nil, err
	}
	return url.Parse(base)
}

// ValidPath reports whether a proxy can serve path: it has one segment that needs no escaping, such
// as "/admin".
func ValidPath(path string) bool {
	segment, ok := strings.CutPrefix(path, "/")
	special := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`/\%?#`, r) }
	return ok && strings.Trim(segment, ".") != "" && !strings.ContainsFunc(segment, special)
}

// Escapes reports whether a decoded path has a segment "..", with which a request could reach other
// paths of the target.
func Escapes(path string) bool {
	segments := strings.FieldsFunc(path, func(c rune) bool { return c == '/' || c == '\\' })
	return slices.Contains(segments, "..")
}

// NewTransport returns a transport for the connections to targets.
func NewTransport() *httpreuse.Transport {
	return httpreuse.Guard(&http.Transport{
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return lookup.Dial(ctx, &net.Dialer{Timeout: 5 * time.Second}, network, addr)
		},
		TLSHandshakeTimeout: 10 * time.Second,
		IdleConnTimeout:     90 * time.Second,
		MaxIdleConnsPerHost: 64,
		DisableCompression:  true,
	})
}

// Forwarder forwards the requests below one path. It is safe for concurrent use.
type Forwarder struct {
	// Prefix is the path, such as "/admin". It is replaced by the path of the target.
	Prefix string
	// KeepHost forwards the client's header Host instead of the target's.
	KeepHost bool
	// Transport sends the requests.
	Transport http.RoundTripper
	// HasClusterToken reports whether a request has a token of the API, which is not forwarded.
	HasClusterToken func(*http.Request) bool
	// ErrorLog receives the errors of replies that have begun.
	ErrorLog *log.Logger
}

// Forward sends r to target and copies the reply to w. It blocks until the reply is complete. If
// the target does not reply, Forward writes nothing and returns an error; sent reports whether the
// target may have received the request.
func (f *Forwarder) Forward(w http.ResponseWriter, r *http.Request, target *url.URL) (sent bool, err error) {
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}

	body := &upload{ReadCloser: r.Body}
	r = r.WithContext(httptrace.WithClientTrace(r.Context(), trace))
	if r.Body != nil {
		r.Body = body
	}

	reverse := httputil.ReverseProxy{
		Transport: f.Transport,
		Rewrite:   func(pr *httputil.ProxyRequest) { f.rewrite(pr, target) },
		ModifyResponse: func(resp *http.Response) error {
			f.redirect(resp, target)
			body.beginReply(w, r, resp)
			return nil
		},
		FlushInterval: -1, // flush at once, even if the reply has a known length
		ErrorHandler: func(_ http.ResponseWriter, r *http.Request, cause error) {
			cause = cmp.Or(context.Cause(r.Context()), cause)
			err = fmt.Errorf("the server behind %s has not replied: %v", f.Prefix, cause)
		},
		ErrorLog: f.ErrorLog,
	}

	reverse.ServeHTTP(w, r)
	body.endReply(w, r)

	return connected.Load(), err
}

// rewrite redirects a request to the target. It sets the headers that describe the client, and
// replaces any such headers that the client has sent.
func (f *Forwarder) rewrite(pr *httputil.ProxyRequest, target *url.URL) {
	prefix, out := f.Prefix, pr.Out.URL
	out.Path, out.RawPath = strings.TrimPrefix(out.Path, prefix), strings.TrimPrefix(out.RawPath, prefix)
	exact := out.Path == ""
	pr.SetURL(target)
	if f.KeepHost {
		pr.Out.Host = pr.In.Host
	}
	if exact && target.Path != "" {
		out.Path, out.RawPath = target.Path, target.RawPath // without a slash at the end
	}

	out.RawQuery = pr.In.URL.RawQuery // keeps parameters that Go cannot parse
	maps.DeleteFunc(pr.Out.Header, func(name string, _ []string) bool {
		return strings.HasPrefix(strings.ToLower(strings.ReplaceAll(name, "_", "-")), "x-forwarded-") // many servers take "_" for "-"
	})

	pr.SetXForwarded()
	pr.Out.Header.Set("X-Forwarded-Prefix", prefix)
	if f.HasClusterToken(pr.In) || len(pr.In.Header["Authorization"]) > 1 { // the cluster's token is not for other servers
		pr.Out.Header.Del("Authorization")
	}
	if !strings.EqualFold(pr.In.Header.Get("Upgrade"), "websocket") { // with HTTP/2, the client could use all paths of the target
		pr.Out.Header.Del("Connection")
		pr.Out.Header.Del("Upgrade")
	}
}

// redirect rewrites a redirect that points to the target, so that it points to the proxy's path. It
// does nothing if the target has already applied X-Forwarded-Prefix.
func (f *Forwarder) redirect(resp *http.Response, target *url.URL) {
	under := func(path, prefix string) bool {
		rest, ok := strings.CutPrefix(path, prefix)
		return ok && (rest == "" || strings.ContainsRune("/?#", rune(rest[0])))
	}

	prefix, base := f.Prefix, target.EscapedPath()
	to := strings.TrimPrefix(resp.Header.Get("Location"), target.Scheme+"://"+target.Host)
	if f.KeepHost {
		to = strings.TrimPrefix(to, target.Scheme+"://"+resp.Request.Host)
	}
	to = strings.TrimPrefix(to, resp.Request.Header.Get("X-Forwarded-Proto")+"://"+resp.Request.Header.Get("X-Forwarded-Host"))
	if !strings.HasPrefix(to, "/") || strings.HasPrefix(to, "//") {
		return // relative, or to another server
	}
	if !under(to, prefix) {
		if !under(to, base) {
			return // outside of what the proxy offers
		}
		to = prefix + strings.TrimPrefix(to, base)
	}
	resp.Header.Set("Location", to)
}
