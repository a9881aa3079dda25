package kithscs_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/alexedwards/scs/v2"

	"github.com/kith-go/kith"
	kithscs "github.com/kith-go/kith/contrib/scs"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
)

var (
	oldKey  = bytes.Repeat([]byte{1}, 32)
	nextKey = bytes.Repeat([]byte{2}, 32)

	siteURL = &url.URL{Scheme: "http", Host: "site.test"}
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// cluster runs fn with three ready nodes in virtual time.
func cluster(t *testing.T, options kithtest.Options, fn func(t *testing.T, c *kithtest.Cluster)) {
	kithtest.Virtual(t, 3, options, func(t *testing.T, c *kithtest.Cluster) {
		for _, node := range c.Nodes() {
			must(t, node.Ready(t.Context()))
		}
		fn(t, c)
	})
}

func newKeyring(t *testing.T, keys ...[]byte) *kv.Keyring {
	t.Helper()
	keyring, err := kv.NewKeyring(keys...)
	must(t, err)
	return keyring
}

func newStore(t *testing.T, node *kith.Node, keys ...[]byte) *kithscs.Store {
	t.Helper()
	store, err := kithscs.New(node, newKeyring(t, keys...))
	must(t, err)
	return store
}

// entries returns all keys of the cluster.
func entries(t *testing.T, node *kith.Node) (all []kv.Entry) {
	t.Helper()
	for entry, err := range node.KV().All(t.Context(), "") {
		must(t, err)
		all = append(all, entry)
	}
	return all
}

// site is one replica of a web application. It answers with the user of the session, or with an error.
type site struct {
	http.Handler
	sessions *scs.SessionManager
}

// defaults is created outside virtual time, because scs.New starts a goroutine that never ends.
var defaults = scs.New()

func newSite(store scs.Store) *site {
	sessions := new(*defaults)
	sessions.Store = store
	sessions.ErrorFunc = func(w http.ResponseWriter, _ *http.Request, err error) {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}

	mux := http.NewServeMux()
	handle := func(path string, fn func(ctx context.Context, argument string) error) {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			user := sessions.GetString(r.Context(), "user")
			if err := fn(r.Context(), r.URL.RawQuery); err != nil {
				sessions.ErrorFunc(w, r, err)
			}
			fmt.Fprint(w, user)
		})
	}

	handle("/me", func(context.Context, string) error { return nil })
	handle("/login", func(ctx context.Context, user string) error {
		if err := sessions.RenewToken(ctx); err != nil {
			return err
		}
		sessions.Put(ctx, "user", user)
		return nil
	})
	handle("/rename", func(ctx context.Context, user string) error {
		sessions.Put(ctx, "user", user)
		return nil
	})
	handle("/wait", func(_ context.Context, duration string) error {
		d, err := time.ParseDuration(duration)
		time.Sleep(d)
		return err
	})
	handle("/slow", func(ctx context.Context, duration string) error {
		d, err := time.ParseDuration(duration)
		time.Sleep(d)
		if sessions.Exists(ctx, "user") {
			sessions.Put(ctx, "worked", duration)
		}
		return err
	})
	handle("/logout", func(ctx context.Context, _ string) error { return sessions.Destroy(ctx) })
	handle("/logout-everywhere", func(ctx context.Context, user string) error {
		return sessions.Iterate(ctx, func(ctx context.Context) error {
			if sessions.GetString(ctx, "user") != user {
				return nil
			}
			return sessions.Destroy(ctx)
		})
	})
	return &site{Handler: sessions.LoadAndSave(mux), sessions: sessions}
}

// RoundTrip serves a request without a socket, which virtual time does not allow.
func (s *site) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w.Result(), nil
}

// browser is a client with a cookie jar.
type browser struct{ jar *cookiejar.Jar }

func newBrowser() browser {
	jar, _ := cookiejar.New(nil) // it never fails
	return browser{jar}
}

// browserWith returns a browser that has copied a token, and ignores the cookie's expiry.
func browserWith(token string) browser {
	b := newBrowser()
	b.jar.SetCookies(siteURL, []*http.Cookie{{Name: "session", Value: token}})
	return b
}

// signIn returns a new browser in which the user has signed in.
func signIn(t *testing.T, s *site, user string) browser {
	t.Helper()
	b := newBrowser()
	b.want(t, s, "/login?"+user, "")
	return b
}

func (b browser) token() string {
	for _, cookie := range b.jar.Cookies(siteURL) {
		return cookie.Value
	}
	return ""
}

// get returns the user whose session the request has loaded.
func (b browser) get(ctx context.Context, s *site, path string) (user string, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, siteURL.String()+path, nil)
	if err != nil {
		return "", err
	}
	response, err := (&http.Client{Transport: s, Jar: b.jar}).Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", response.Status, body)
	}
	return string(body), err
}

// want checks that a request succeeds with the session of a user, or with none for "".
func (b browser) want(t *testing.T, s *site, path, user string) {
	t.Helper()
	if got, err := b.get(t.Context(), s, path); err != nil || got != user {
		t.Errorf("%s: user %q, error %v; want %q", path, got, err, user)
	}
}
