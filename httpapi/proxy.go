package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/redact"
	"github.com/kith-go/kith/internal/wakeup"
)

// Proxy forwards the requests below a path to another server. [NewProxy] returns one for [Options].Proxies.
type Proxy struct {
	segment  string   // of the path
	leaderOf string   // a group whose leader has published the address, or
	target   *url.URL // a fixed one
}

// NewProxy returns a proxy that forwards requests for path, which has one segment, such as "/admin", and for everything below it.
// The target is a URL, or "group:NAME": then it is the address that the leader of the group has published as its data, a
// URL or host:port. The rest of the path is appended to the target's.
func NewProxy(path, target string) (Proxy, error) {
	segment, ok := strings.CutPrefix(path, "/")
	if !ok || segment == "" || strings.ContainsFunc(segment, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`/\%?#`, r) }) || strings.Trim(segment, ".") == "" {
		return Proxy{}, fmt.Errorf("httpapi: a proxy needs a path with one segment, such as /admin, not %q", redact.Value(path))
	}
	if slices.ContainsFunc(routes(), func(rt route) bool { first, _ := cutPath(rt.Path); return first == segment }) {
		return Proxy{}, fmt.Errorf("httpapi: a proxy cannot replace %s, a path of the API", path)
	}
	if group, ok := strings.CutPrefix(target, "group:"); ok {
		if group == "" {
			return Proxy{}, errors.New("httpapi: the target group: of a proxy lacks the name of the group")
		}
		return Proxy{segment: segment, leaderOf: group}, nil
	}
	address, err := parseTarget(target)
	if err != nil {
		return Proxy{}, fmt.Errorf("httpapi: invalid target of a proxy (want a URL, host:port or group:NAME): %w", err)
	}
	return Proxy{segment: segment, target: address}, nil
}

func parseTarget(text string) (*url.URL, error) {
	if _, _, err := net.SplitHostPort(text); err != nil && !strings.Contains(text, "://") {
		return nil, fmt.Errorf("%.100q is neither a URL nor host:port", redact.Value(text))
	}
	base, err := parseBase(text)
	if err != nil {
		return nil, err
	}
	return url.Parse(base)
}

// errNoTarget: a proxy follows a group that has no leader, or whose leader has published no address.
var errNoTarget = errors.New("there is no server behind this path")

// proxy is a Proxy of one handler.
type proxy struct {
	Proxy
	*Handler
	current atomic.Pointer[proxyTarget]
}

// proxyTarget is where a proxy forwards requests, or why it does not.
type proxyTarget struct {
	url *url.URL
	err error
}

// maxProxied bounds the requests of proxies in progress.
const maxProxied = 4096

func (h *Handler) addProxies(all []Proxy) {
	if len(all) == 0 {
		return
	}
	h.proxies, h.proxied, h.auth.pages = map[string]*proxy{}, newPlaces(h.node, maxProxied), true
	h.backends = &http.Transport{
		DialContext: (&net.Dialer{Timeout: 5 * time.Second}).DialContext, TLSHandshakeTimeout: 10 * time.Second,
		IdleConnTimeout: 90 * time.Second, MaxIdleConnsPerHost: 64, DisableCompression: true,
	}
	for _, each := range all {
		p := &proxy{Proxy: each, Handler: h}
		p.current.Store(&proxyTarget{each.target, fmt.Errorf("%w yet: it follows the group %q", errNoTarget, each.leaderOf)})
		h.proxies[each.segment] = p
	}
}

// serve forwards a request.
func (p *proxy) serve(w http.ResponseWriter, r *http.Request) error {
	if !isOwner(r) {
		err := p.auth.checkPlace(r, false)
		if err == nil && p.proxyToken {
			err = p.auth.checkToken(r)
		}
		if err != nil {
			return err
		}
	}
	if err := p.checkOpen(w, r); err != nil {
		return err
	}
	if slices.Contains(strings.FieldsFunc(r.URL.Path, func(c rune) bool { return c == '/' || c == '\\' }), "..") {
		return refuse(http.StatusBadRequest, `the path contains ".."`)
	}
	target := p.current.Load()
	if target.url == nil {
		return refuse(http.StatusServiceUnavailable, "%w", target.err)
	}
	release, err := p.proxied.takeFor(r, "requests of proxies")
	if err != nil {
		return err
	}
	defer release()
	liftTimeouts(w)
	var sent atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { sent.Store(true) }}
	forward := httputil.ReverseProxy{
		Transport:      p.backends,
		Rewrite:        func(pr *httputil.ProxyRequest) { p.rewrite(pr, target.url) },
		ModifyResponse: func(resp *http.Response) error { p.redirect(resp, target.url); return nil },
		FlushInterval:  -1, // streams pass, also those of a known length
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			err = fmt.Errorf("the server behind /%s has not replied: %v", p.segment, causeOr(r.Context(), err))
			if sent.Load() {
				p.fail(w, r, &outcome.Error{Outcome: outcome.Unknown, Err: err})
			} else {
				p.fail(w, r, refuse(http.StatusBadGateway, "%w", err))
			}
		},
		ErrorLog: p.errorLog,
	}
	forward.ServeHTTP(w, r.WithContext(httptrace.WithClientTrace(r.Context(), trace)))
	return nil
}

// rewrite makes a request one to the target. The headers about the client are those of this server, not the client's own.
func (p *proxy) rewrite(pr *httputil.ProxyRequest, target *url.URL) {
	prefix, out := "/"+p.segment, pr.Out.URL
	out.Path, out.RawPath = strings.TrimPrefix(out.Path, prefix), strings.TrimPrefix(out.RawPath, prefix)
	exact := out.Path == ""
	pr.SetURL(target)
	if exact && target.Path != "" {
		out.Path, out.RawPath = target.Path, target.RawPath // without a slash at the end
	}
	out.RawQuery = pr.In.URL.RawQuery // also what Go cannot parse
	maps.DeleteFunc(pr.Out.Header, func(name string, _ []string) bool {
		return strings.HasPrefix(strings.ToLower(strings.ReplaceAll(name, "_", "-")), "x-forwarded-") // many servers take "_" for "-"
	})
	pr.SetXForwarded()
	pr.Out.Header.Set("X-Forwarded-Prefix", prefix)
	if _, ours := p.auth.tokenOf(pr.In); ours || len(pr.In.Header["Authorization"]) > 1 { // the cluster's token is not for other servers
		pr.Out.Header.Del("Authorization")
	}
	if !strings.EqualFold(pr.In.Header.Get("Upgrade"), "websocket") { // with HTTP/2, the client could use all paths of the target
		pr.Out.Header.Del("Connection")
		pr.Out.Header.Del("Upgrade")
	}
}

// redirect makes a redirect to the target one to the proxy's path, unless the target has used X-Forwarded-Prefix for that.
func (p *proxy) redirect(resp *http.Response, target *url.URL) {
	under := func(path, prefix string) bool {
		rest, ok := strings.CutPrefix(path, prefix)
		return ok && (rest == "" || strings.ContainsRune("/?#", rune(rest[0])))
	}
	prefix, base := "/"+p.segment, target.EscapedPath()
	to := strings.TrimPrefix(resp.Header.Get("Location"), target.Scheme+"://"+target.Host)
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

// runProxies keeps the targets of proxies that follow groups up to date until ctx ends.
func (h *Handler) runProxies(ctx context.Context) {
	if h.proxies == nil {
		return
	}
	defer h.backends.CloseIdleConnections()
	var following sync.WaitGroup
	for _, p := range h.proxies {
		if p.leaderOf != "" {
			following.Go(func() { p.follow(ctx) })
		}
	}
	<-ctx.Done()
	following.Wait()
}

// follow keeps the target at the address of the group's leader until ctx ends.
func (p *proxy) follow(ctx context.Context) {
	q := queueRequest{Handler: p.Handler, Replica: p.node.Sys(), name: &statepb.QueueName{Kind: statepb.QueueName_GROUP, Name: p.leaderOf}}
	for ctx.Err() == nil {
		for group, err := range q.watch(ctx) {
			if err == nil {
				p.current.Store(leaderTarget(group))
			}
		}
		wakeup.Sleep(ctx, time.Second) // after an error
	}
}

// leaderTarget returns the address that the leader of a group has published.
func leaderTarget(group Queue) *proxyTarget {
	if len(group.Slots) == 0 {
		return &proxyTarget{err: fmt.Errorf("%w: the group %q has no members", errNoTarget, group.Name)}
	}
	leader := group.Slots[0]
	target, err := parseTarget(strings.TrimSpace(string(leader.Data)))
	if err != nil {
		err = fmt.Errorf("%w: the data of %s, which leads the group %q, is no address: %w", errNoTarget, cmp.Or(leader.Node, leader.Name), group.Name, err)
	}
	return &proxyTarget{target, err}
}
