package peers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/redact"
	"github.com/kith-go/kith/internal/storage/textfile"
)

// syncTimeout limits a whole request, including DNS and the transfer of the list.
const syncTimeout = 5 * time.Second

// Sync is a helper function that performs a [SyncFrom] but looks up the url and
// api key from the environment, as [SyncEnv] does.
func Sync() (*Peers, error) {
	url, key, err := SyncEnv()
	if err != nil {
		return nil, err
	}
	return SyncFrom(url, key)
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

// SyncContext fetches the peers collection from a URL with a GET request that carries the api key as X-Api-Key. It
// blocks until the whole list is there, ctx ends, or 5 s have passed.
//
// Only the status 200 is success; for any other the error is like "could not synchronize peers: 403 Forbidden". A
// list above [MaxFileSize], unpacked, is [ErrTooLarge]; one that cannot be read is an [*InvalidError]. As with
// [LoadFrom], the list is not validated. Redirects to another scheme or host are refused: the key would go with them.
func SyncContext(ctx context.Context, url, apikey string) (*Peers, error) {
	return newFetcher(url, apikey).fetch(ctx)
}

// fetcher requests the list of one server, and remembers which version it got last.
type fetcher struct {
	url     string
	apikey  string
	client  http.Client
	timeout time.Duration

	// etag is that of the last list; fetch returns nil while the server still has it. Last-Modified
	// cannot serve instead: servers answer "not modified" after a rollback to an older file.
	etag string
}

func newFetcher(url, apikey string) *fetcher {
	// Idle connections would never be closed.
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	client := http.Client{Transport: transport, CheckRedirect: sameHostOnly}
	return &fetcher{url: textfile.Trim(url), apikey: textfile.Trim(apikey), client: client, timeout: syncTimeout}
}

// setClient replaces the client. Its own CheckRedirect sees the redirects that sameHostOnly permits.
func (f *fetcher) setClient(client http.Client) {
	f.client = client
	f.client.CheckRedirect = func(req *http.Request, via []*http.Request) error {
		if err := sameHostOnly(req, via); err != nil || client.CheckRedirect == nil {
			return err
		}
		return client.CheckRedirect(req, via)
	}
}

// sameHostOnly refuses redirects that would send the API key to another server or unencrypted:
// net/http sends X-Api-Key along.
func sameHostOnly(req *http.Request, via []*http.Request) error {
	from, to := via[0].URL, req.URL
	switch {
	case from.Scheme != to.Scheme || !strings.EqualFold(from.Host, to.Host):
		return fmt.Errorf("refusing to send the API key to another server: if that is right, use %s", redact.URL(to.String()))
	case len(via) >= 10:
		return errors.New("more than 10 redirects")
	}
	return nil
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

// statusError is an answer other than 200. Programs match its exact text, so it has no prefix.
type statusError struct {
	status  string
	retryAt time.Time
}

func (e *statusError) Error() string { return "could not synchronize peers: " + e.status }

// fetch returns the server's list, nil if it has not changed since the last one that was kept.
func (f *fetcher) fetch(ctx context.Context) (*Peers, error) {
	u, err := parseURL(f.url)
	if err != nil {
		return nil, fmt.Errorf("peers: could not synchronize peers: %w", err)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, f.timeout, fmt.Errorf("no complete answer within %v", f.timeout))
	defer cancel()
	list, err := f.request(ctx, u)
	if _, ok := errors.AsType[*statusError](err); ok || err == nil {
		return list, err
	}
	err = redact.Error(withoutURL(err))
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		err = fmt.Errorf("%w: %w", cause, err)
	}
	return nil, fmt.Errorf("peers: could not synchronize peers from %s: %w", redact.URL(u.String()), err)
}

func (f *fetcher) request(ctx context.Context, u *url.URL) (*Peers, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("X-Api-Key", f.apikey)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Accept", "application/json")
	if f.etag != "" {
		req.Header.Set("If-None-Match", f.etag)
	}
	resp, err := f.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotModified && f.etag != "" {
		return nil, nil
	}
	if resp.StatusCode != http.StatusOK {
		return nil, &statusError{resp.Status, time.Now().Add(retryAfter(resp.Header))}
	}
	data, err := readLimited(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("reading the answer: %w", err)
	}
	list, err := decodePeers(data, redact.URL(u.String()))
	if err != nil {
		return nil, fmt.Errorf("the answer (%s) is not a list of peers: %w",
			cmp.Or(resp.Header.Get("Content-Type"), "without Content-Type"), err)
	}
	list.path = "" // Dump("") has no file to write to
	f.etag = resp.Header.Get("ETag")
	return list, nil
}
