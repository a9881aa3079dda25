package peers

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/kith-go/kith/internal/base/redact"
	"github.com/kith-go/kith/internal/base/textfile"
)

// Sync is a helper function that performs a [SyncFrom] but looks up the url and
// api key from the environment, as [SyncEnv] does. If $PEERS_SYNC_TOKEN is set, Sync
// sends it as [SyncerConfig].Token describes, and needs no api key.
func Sync() (*Peers, error) {
	url, key, err := SyncEnv()
	f := newFetcher(SyncerConfig{URL: url, APIKey: key, Token: os.Getenv("PEERS_SYNC_TOKEN")})
	if err != nil && (url == "" || f.credentials.token.value == "") {
		return nil, err
	}
	if _, err := parseURL(url); err != nil {
		return nil, fmt.Errorf("peers: could not synchronize peers: $PEERS_SYNC_URL: %w", err)
	}
	return f.fetch(context.Background(), within(syncTimeout))
}

// SyncEnv returns the URL and the API key of the server from the environment. If
// only the key is missing it returns the URL with an error:
//
//   - $PEERS_SYNC_URL: url endpoint for the GET request
//   - $PEERS_SYNC_APIKEY: key to add to the headers as X-Api-Key
func SyncEnv() (url, apikey string, err error) {
	if url = os.Getenv("PEERS_SYNC_URL"); url == "" {
		return "", "", errors.New("could not find $PEERS_SYNC_URL")
	}
	if apikey = os.Getenv("PEERS_SYNC_APIKEY"); apikey == "" {
		return url, "", errors.New("could not find $PEERS_SYNC_APIKEY")
	}
	return url, apikey, nil
}

// SyncFrom is a remote entry point for the peers package: [SyncContext] without a context. It blocks for 5 s at most.
func SyncFrom(url, apikey string) (*Peers, error) {
	return SyncContext(context.Background(), url, apikey)
}

// SyncContext fetches the peers collection from a URL with a GET request that carries the api key as
// X-Api-Key. It blocks until the whole list has arrived, ctx ends, or 5 s have passed. It sends no
// bearer token; see [Syncer.Fetch].
//
// Any status but 200 causes an error such as "could not synchronize peers: 403 Forbidden". A list
// that exceeds [MaxFileSize] after decompression fails with [ErrTooLarge]. A list that cannot be
// decoded fails with an [*InvalidError]. As with [LoadFrom], the list is not validated.
//
// The request has the header "Content-Type: application/json", which some servers require. Other
// servers refuse it, as object stores do for a signed URL, so after the status 400, 401, 403, 406 or
// 415 the request is repeated without it.
//
// Redirects are followed, but not from https to http, and for 10 requests at most. After the first
// redirect to another scheme, host or port, requests carry neither the api key nor the user,
// password or query of the URL.
func SyncContext(ctx context.Context, url, apikey string) (*Peers, error) {
	return newFetcher(SyncerConfig{URL: url, APIKey: apikey}).fetch(ctx, within(syncTimeout))
}

// fetcher requests the list of one server, and remembers which version it got last.
type fetcher struct {
	url         string
	credentials credentials
	client      http.Client
	// proxy is how client chooses a proxy, nil if the client is the caller's.
	proxy func(*http.Request) (*url.URL, error)

	// untyped means that the last accepted request had no Content-Type.
	untyped bool

	// etag is the ETag of the last list, and fetch returns nil if the server still has that list. An
	// ETag is used for only one request, because an ETag from a file's size and time can stay the
	// same after an edit. Last-Modified is no alternative, because servers answer "not modified"
	// after a rollback to an older file.
	etag string
}

// newFetcher uses the URL, the credentials and the client of cfg.
func newFetcher(cfg SyncerConfig) *fetcher {
	f := &fetcher{url: textfile.Trim(cfg.URL), credentials: credentialsOf(cfg)}
	if cfg.Client != nil {
		f.client = *cfg.Client
		return f
	}

	f.proxy = http.ProxyFromEnvironment
	f.client.Transport = &http.Transport{Proxy: f.proxy, DisableKeepAlives: true} // idle connections would never be closed
	return f
}

// parseURL accepts the URLs that can be fetched.
func parseURL(text string) (*url.URL, error) {
	u, err := redact.ParseURL(textfile.Trim(text))
	switch {
	case err != nil:
		return nil, fmt.Errorf("bad URL: %w", err)
	case u.Scheme != "http" && u.Scheme != "https":
		return nil, errors.New("bad URL: it must begin with http:// or https://")
	case u.Hostname() == "":
		return nil, errors.New("bad URL: the host is missing")
	}
	return u, nil
}

// withoutURL removes the URL, which may contain a password, from an error.
func withoutURL(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		return u.Err
	}
	return err
}

// refusesHeaders reports whether err is an answer that the presence or absence of Content-Type can cause.
func refusesHeaders(err error) bool {
	e, ok := errors.AsType[*statusError](err)
	if !ok || e.outside != "" || time.Now().Before(e.retryAt) {
		return false
	}

	switch e.code {
	case http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden,
		http.StatusNotAcceptable, http.StatusUnsupportedMediaType:
		return true
	}
	return false
}

// fetch returns the server's list, nil if it has not changed since the last list that was kept.
func (f *fetcher) fetch(ctx context.Context, limit limit) (*Peers, error) {
	u, err := parseURL(f.url)
	if err != nil {
		return nil, fmt.Errorf("peers: could not synchronize peers: %w", err)
	}

	ctx, cancel := limit(ctx)
	defer cancel()
	list, err := f.negotiate(ctx, u)
	err = f.credentials.hideToken(err)
	if _, ok := errors.AsType[*statusError](err); ok || err == nil {
		return list, err
	}

	err = redact.Error(err)
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		err = fmt.Errorf("%w: %w", cause, err)
	}
	return nil, fmt.Errorf("peers: could not synchronize peers from %s: %w", redact.URL(u.String()), err)
}

// negotiate requests the list with or without Content-Type, whichever the server accepts. It begins
// with the form that has worked last, and returns the error of that form if the server refuses both.
func (f *fetcher) negotiate(ctx context.Context, u *url.URL) (*Peers, error) {
	list, first := f.request(ctx, u, f.untyped)
	if !refusesHeaders(first) {
		return list, first
	}

	list, err := f.request(ctx, u, !f.untyped)
	if refusesHeaders(err) {
		return nil, first
	}
	if err == nil {
		f.untyped = !f.untyped
	}
	return list, err
}

// request makes one request, and follows its redirects.
func (f *fetcher) request(ctx context.Context, u *url.URL, untyped bool) (*Peers, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, withoutURL(err)
	}
	f.credentials.addTo(req.Header)
	req.Header.Set("Accept", "application/json")
	if !untyped {
		req.Header.Set("Content-Type", "application/json")
	}
	if f.etag != "" {
		req.Header.Set("If-None-Match", f.etag)
	}

	redirects := &redirects{base: f.client, latest: req}
	resp, err := redirects.client().Do(req)
	proxy := f.proxyAdvice(redirects.latest)
	if err != nil {
		return nil, withProxy(withoutURL(err), proxy)
	}
	defer resp.Body.Close()

	if resp.StatusCode == http.StatusNotModified && f.etag != "" {
		f.etag = ""
		return nil, nil
	}
	if resp.StatusCode != http.StatusOK {
		return nil, &statusError{
			code:     resp.StatusCode,
			status:   resp.Status,
			retryAt:  time.Now().Add(retryAfter(resp.Header)),
			outside:  redirects.last,
			withheld: f.credentials.inWords(),
			proxy:    proxy,
		}
	}

	data, err := readLimited(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("reading the answer: %w", withoutURL(err))
	}
	list, err := decodePeers(data, redact.URL(u.String()))
	if err != nil {
		err = fmt.Errorf("the answer (%s) is not a list of peers: %w", cmp.Or(resp.Header.Get("Content-Type"), "without Content-Type"), err)
		if _, notJSON := errors.AsType[*json.SyntaxError](err); notJSON { // such as a proxy's sign-in page
			err = withProxy(err, proxy)
		}
		return nil, err
	}
	list.path = "" // Dump("") has no file to write to
	f.etag = resp.Header.Get("ETag")
	return list, nil
}
