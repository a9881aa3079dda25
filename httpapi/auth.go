package httpapi

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/net/access"
)

// authorizer decides which requests are answered.
type authorizer struct {
	// local: only programs of this machine are served.
	local bool
	// open: without tokens, every user is served, and not only this process's user and root.
	open bool
	// tokens: if the list is not empty, every request needs one of these tokens.
	tokens *atomic.Pointer[[]accessToken]
	// pages: web pages of other servers have the same origin as the API.
	pages bool
}

// accessToken is a token that clients send. Comparing digests takes the same time for all tokens.
type accessToken struct {
	sum      [sha256.Size]byte
	readOnly bool
}

func newAuthorizer(o Options, node kith.Status) authorizer {
	a := authorizer{
		local:  o.Local || o.Token == "" && o.ReadToken == "",
		open:   o.Open || access.IsOpen(node),
		tokens: new(atomic.Pointer[[]accessToken]),
	}
	a.set(o.Token, o.ReadToken)
	return a
}

// set replaces the tokens. If both are equal, the token is read-only, because read-only clients
// know it.
func (a authorizer) set(token, readToken string) {
	var all []accessToken
	if token != "" && token != readToken {
		all = append(all, accessToken{sha256.Sum256([]byte(token)), false})
	}
	if readToken != "" {
		all = append(all, accessToken{sha256.Sum256([]byte(readToken)), true})
	}
	a.tokens.Store(&all)
}

func (a authorizer) current() []accessToken { return *a.tokens.Load() }

// check returns nil if r may be answered. With noPages, requests from web pages are refused even if
// their origin is this server.
func (a authorizer) check(r *http.Request, noPages bool) error {
	if isOwner(r) {
		return nil
	}
	if err := a.checkPlace(r, noPages); err != nil {
		return err
	}
	return a.checkCaller(r)
}

// checkCaller returns nil if r has a token that permits it, or needs none.
func (a authorizer) checkCaller(r *http.Request) error {
	rule := access.Rule{Secret: len(a.current()) > 0, Open: a.open}
	c, _ := r.Context().Value(connKey{}).(*conn) // nil in a server of the program
	if c != nil && c.sameUser.Load() && !rule.Secret {
		return nil
	}

	token, hasToken := a.tokenOf(r)
	caller := access.Caller{HasSecret: hasToken}
	caller.Local, _ = r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if caller.Local != nil || r.RequestURI != "" { // otherwise no server has received r
		caller.Remote = r.RemoteAddr
	}

	switch err := rule.Admit(caller); {
	case errors.Is(err, access.ErrNoSecret) && r.Header.Get("Authorization") == "":
		return refuse(http.StatusUnauthorized, "a token is required: send Authorization: Bearer TOKEN (kith: --token-file or $KITH_TOKEN_FILE). "+
			"For the user that runs the agent there are http.token, and the unix socket http.sock, in its state directory; kith agent --http-open requires none")
	case errors.Is(err, access.ErrNoSecret):
		return refuse(http.StatusUnauthorized, "the token is wrong: use the one in the agent's --http-token-file, or the present content of http.token in its state directory")
	case err != nil:
		return refuse(http.StatusForbidden, "%v, and without a token this API serves only the node's own user and root: "+
			"use a token (--http-token-file), or let every user in with --http-open (httpapi.Options.Open)", err)
	case token.readOnly && isChange(r):
		return refuse(http.StatusForbidden, "this token is read-only")
	}

	if c != nil && !hasToken {
		c.sameUser.Store(true)
	}
	return nil
}

// isAuthenticated reports whether r has a valid token, or comes through a socket of [ListenSocket].
func (a authorizer) isAuthenticated(r *http.Request) bool {
	_, hasToken := a.tokenOf(r)
	return isOwner(r) || hasToken && a.checkPlace(r, a.pages) == nil
}

// isOwner reports whether r comes through a socket of [ListenSocket], which only the user that runs
// this process, and root, can use.
func isOwner(r *http.Request) bool {
	c, ok := r.Context().Value(connKey{}).(*conn)
	return ok && c.owner
}

// isChange reports whether r needs more than the right to read.
func isChange(r *http.Request) bool {
	segment, _ := cutPath(r.URL.Path)
	return r.Method != http.MethodGet && r.Method != http.MethodHead || segment == "serve" || segment == "serve-shards" // these offer work
}

// checkPlace returns an error if the API serves only local programs, and r does not come from such
// a program.
//
// The remote address identifies the machine. The Host header detects DNS rebinding, in which a web
// page points its own host name at this machine. The browser then treats the API as the page's
// server, and sends no other header that reveals the page.
func (a authorizer) checkPlace(r *http.Request, noPages bool) error {
	if !a.local {
		return nil
	}

	const remedy = "start the agent with --http-token-file"
	if !isLocalClient(r) {
		return refuse(http.StatusForbidden, "the request comes from %s, and without a token of its own this API serves only its own machine: "+remedy, r.RemoteAddr)
	}
	if !isLoopbackHost(r.Host) {
		return refuse(http.StatusForbidden, "the Host header %q is not a loopback address, and without a token of its own this API serves only its own machine: "+
			"use 127.0.0.1 or localhost, or "+remedy, r.Host)
	}

	if header := pageHeader(r, noPages); header != "" {
		return refuse(http.StatusForbidden, "a web page makes this request (%s: %q), and without a token of its own this API serves only programs of its own machine: "+
			"type the address into the browser, or "+remedy, header, r.Header.Get(header))
	}
	return nil
}

// isLocalClient reports whether r comes from this machine, as far as the connection shows. The
// clients of a reverse proxy on this machine count as local.
func isLocalClient(r *http.Request) bool {
	if local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok && local.Network() != "tcp" {
		return true // a unix socket, or a pipe in this process
	}
	addr, err := netip.ParseAddrPort(r.RemoteAddr)
	return err == nil && addr.Addr().Unmap().IsLoopback()
}

// onlyReads reports whether the client of r has no right to make changes, because its token is
// read-only, wrong or missing. Such a client cannot keep a session either.
func (a authorizer) onlyReads(r *http.Request) bool {
	token, ok := a.tokenOf(r)
	return len(a.current()) > 0 && !isOwner(r) && (!ok || token.readOnly)
}

// tokenOf returns the token of this API that r has sent.
func (a authorizer) tokenOf(r *http.Request) (accessToken, bool) {
	scheme, text, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return accessToken{}, false
	}

	sum := sha256.Sum256([]byte(strings.TrimSpace(text)))
	tokens := a.current()
	i := slices.IndexFunc(tokens, func(t accessToken) bool { return subtle.ConstantTimeCompare(sum[:], t.sum[:]) == 1 })
	if i < 0 {
		return accessToken{}, false
	}
	return tokens[i], true
}

// pageHeader returns the name of a header that shows that a web page of another origin made the
// request, or "" if there is no such header. If all is true, pages of the same origin count too. A
// page of another origin could not read the reply, but it could hold event streams open;
// [http.CrossOriginProtection] allows every GET. A page on another port of this machine is on the
// same site.
func pageHeader(r *http.Request, all bool) string {
	if origin := r.Header.Get("Origin"); origin != "" {
		if u, err := url.Parse(origin); all || err != nil || !strings.EqualFold(u.Host, r.Host) {
			return "Origin"
		}
	}

	if site := r.Header.Get("Sec-Fetch-Site"); site != "" && site != "none" && (all || site != "same-origin") {
		return "Sec-Fetch-Site"
	}
	return ""
}

// isLoopbackHost reports whether a Host header is a name or an address of this machine that no DNS
// server can redirect.
func isLoopbackHost(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	} else {
		host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	}

	if strings.EqualFold(strings.TrimSuffix(host, "."), "localhost") {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}
