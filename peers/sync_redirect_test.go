package peers

import (
	"crypto/tls"
	"fmt"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

// redirectTo answers with a redirect to location, which it does not check.
func redirectTo(status int, location string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", location)
		w.WriteHeader(status)
	}
}

// anonymousOnly serves a list, and fails the test if a request has credentials.
func anonymousOnly(t *testing.T) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if got := slices.Sorted(maps.Keys(r.Header)); slices.ContainsFunc(got, func(name string) bool {
			return !slices.Contains([]string{"Accept", "Accept-Encoding", "Connection", "User-Agent"}, name)
		}) {
			t.Errorf("%s has got the headers %v", r.URL.Path, got)
		}
		if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
			t.Errorf("%s has got the client certificate", r.URL.Path)
		}
		w.Write(encoded(t, some(3)))
	}
}

func TestSyncRedirects(t *testing.T) {
	homeMux, storeMux := http.NewServeMux(), http.NewServeMux()
	home, store := serve(t, homeMux.ServeHTTP), serve(t, storeMux.ServeHTTP)

	homeMux.Handle("/same", redirectTo(301, "/list"))
	homeMux.Handle("/absolute", redirectTo(302, home.URL+"/same"))
	homeMux.HandleFunc("/list", func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); r.Header.Get("X-Api-Key") != "secret" || password != "secret" {
			w.WriteHeader(http.StatusForbidden)
		}
		w.Write(encoded(t, some(3)))
	})
	homeMux.Handle("/302", redirectTo(302, store.URL+"/list?signature=secret"))
	homeMux.Handle("/307", redirectTo(307, store.URL+"/list?signature=secret"))
	storeMux.Handle("/list", anonymousOnly(t))

	homeMux.Handle("/detour", redirectTo(307, store.URL+"/back"))
	storeMux.Handle("/back", redirectTo(307, home.URL+"/public"))
	homeMux.Handle("/public", anonymousOnly(t))

	homeMux.Handle("/login", redirectTo(302, strings.Replace(store.URL, "//", "//guest:pass@", 1)+"/login"))
	storeMux.HandleFunc("/login", func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "pass" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		w.Write(encoded(t, some(3)))
	})

	homeMux.Handle("/expired", redirectTo(302, store.URL+"/secret?signature=secret"))
	storeMux.Handle("/secret", redirectTo(403, ""))
	homeMux.Handle("/broken", redirectTo(302, store.URL+"/broken/secret?signature=secret"))
	storeMux.HandleFunc("/broken/", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	homeMux.Handle("/malformed", redirectTo(302, "/%zz?signature=secret"))
	homeMux.Handle("/ftp", redirectTo(302, "ftp://store.invalid/secret"))
	homeMux.Handle("/loop", redirectTo(302, store.URL+"/loop?signature=secret"))
	storeMux.Handle("/loop", redirectTo(302, home.URL+"/loop"))

	for path, want := range map[string]string{
		"/same":      "",
		"/absolute":  "",
		"/302":       "",
		"/307":       "",
		"/detour":    "",
		"/login":     "",
		"/expired":   "403 Forbidden (after a redirect to " + store.URL + ", without the API key)",
		"/broken":    "EOF",
		"/malformed": "302 Found",
		"/ftp":       "does not begin with http",
		"/loop":      "more than 10 redirects",
	} {
		_, err := SyncFrom(strings.Replace(home.URL, "//", "//user:secret@", 1)+path+"?token=secret", "secret")
		if got := errorText(err); !strings.Contains(got, want) || (got == "") != (want == "") || strings.Contains(got, "secret") {
			t.Errorf("%s: error is %q, want %q", path, got, want)
		}
	}
}

func TestRedirectPolicy(t *testing.T) {
	for chain, want := range map[string]string{
		"http://a/x http://a/y":                 "with key",
		"http://a/x http://A:80/y":              "with key",
		"https://a:443/x https://a/y":           "with key",
		"http://a/x https://a/x":                "without key",
		"http://a/x http://b/x":                 "without key",
		"http://a/x http://sub.a/x":             "without key",
		"http://a/x http://a:8080/x":            "without key",
		"http://a/x http://b/x http://a/y":      "without key",
		"https://a/x http://a/x":                "refused",
		"http://a/x https://store/x http://a/y": "refused",
	} {
		r, got := redirects{base: newFetcher(SyncerConfig{}).client}, "with key"
		var via []*http.Request
		for text := range strings.FieldsSeq(chain) {
			req := httptest.NewRequest(http.MethodGet, text, nil)
			if len(via) > 0 && r.check(req, via) != nil {
				got = "refused"
			} else if r.outside != nil {
				got = "without key"
			}
			via = append(via, req)
		}
		if got != want {
			t.Errorf("%s: %s, want %s", chain, got, want)
		}
	}
}

// The store has the same host as the server, so the jar offers it the same cookies.
func TestRedirectWithOwnClient(t *testing.T) {
	start := func(handler http.HandlerFunc) *httptest.Server {
		server := httptest.NewUnstartedServer(handler)
		server.EnableHTTP2, server.TLS = true, &tls.Config{ClientAuth: tls.RequestClientCert}
		server.StartTLS()
		t.Cleanup(server.Close)
		return server
	}
	var reached atomic.Int64
	store := start(func(w http.ResponseWriter, r *http.Request) {
		reached.Add(1)
		anonymousOnly(t)(w, r)
	})
	home := start(func(w http.ResponseWriter, r *http.Request) {
		if len(r.TLS.PeerCertificates) == 0 || len(r.Cookies()) == 0 {
			t.Error("the server has not got the client's credentials")
		}
		redirectTo(302, store.URL)(w, r)
	})

	client := home.Client()
	transport := client.Transport.(*http.Transport)
	transport.TLSClientConfig.Certificates = home.TLS.Certificates
	client.Jar, _ = cookiejar.New(nil)
	u, _ := url.Parse(home.URL)
	client.Jar.SetCookies(u, []*http.Cookie{{Name: "session", Value: "secret"}})
	client.CheckRedirect = func(req *http.Request, _ []*http.Request) error {
		req.Header.Set("X-Token", "secret")
		return nil
	}
	fetch := func() error {
		s, err := NewSyncer(SyncerConfig{URL: home.URL, APIKey: "secret", Client: client})
		must(t, err)
		return s.Once(t.Context())
	}

	must(t, fetch())

	client.Transport = roundTripFunc(transport.RoundTrip)
	if err := fetch(); !strings.Contains(fmt.Sprint(err), "may add credentials") {
		t.Errorf("with a transport of its own: %v", err)
	}
	if n := reached.Load(); n != 1 {
		t.Errorf("the store has got %d requests", n)
	}
}
