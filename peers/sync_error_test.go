package peers

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func TestSyncerNamesSourceOfCredentials(t *testing.T) {
	const setEither = "(if the server needs an API key, set $KEY; if the server needs a bearer token, set $TOKEN)"
	for _, tt := range []struct {
		status           int
		key, token, want string
	}{
		{400, "", "", setEither},
		{401, "", "", setEither},
		{403, "", "", setEither},
		{404, "", "", setEither},
		{401, "wrong", "", "(check the URL and $KEY; if the server needs a bearer token, set $TOKEN)"},
		{403, "", "wrong", "(check the URL and $TOKEN)"},
		{401, "wrong", "wrong", "(check the URL and $KEY and $TOKEN)"},
		{401, "", `"right"`, "check $TOKEN: the value is in quotes: remove them (docker's --env-file, for example, keeps them)"},
		{404, "right", "", "404 Not Found"},
		{404, "", "right", "404 Not Found"},
		{407, "", "", "407 Proxy Authentication Required"},
		{429, `"right"`, "", "429 Too Many Requests"},
		{500, "", "", "500 Internal Server Error"},
		{503, "", "", "503 Service Unavailable"},
	} {
		server := serve(t, redirectTo(tt.status, ""))
		s, err := NewSyncer(SyncerConfig{URL: server.URL, APIKey: tt.key, APIKeySource: "$KEY", Token: tt.token, TokenSource: "$TOKEN"})
		must(t, err)

		if got := errorText(s.Once(t.Context())); !strings.HasSuffix(got, tt.want) || s.State().LastError != got {
			t.Errorf("%+v: error %q, in the state %q", tt, got, s.State().LastError)
		}
	}

	s, err := NewSyncer(SyncerConfig{URL: serve(t, redirectTo(403, "")).URL})
	must(t, err)
	if err := s.Once(t.Context()); errorText(err) != "could not synchronize peers: 403 Forbidden" {
		t.Errorf("without sources: %v", err)
	}
}

// behindProxy returns a Syncer that asks the host list.test through a proxy, with a password. Package
// http reads the environment only once, so a test cannot set that.
func behindProxy(t *testing.T, address, proxy string) *Syncer {
	s, err := NewSyncer(SyncerConfig{URL: address, APIKeySource: "$KEY"})
	must(t, err)

	s.fetcher.proxy = func(r *http.Request) (*url.URL, error) {
		if r.URL.Hostname() != "list.test" {
			return nil, nil
		}
		return url.Parse(strings.Replace(proxy, "//", "//ann:hunter2@", 1))
	}
	s.fetcher.client.Transport.(*http.Transport).Proxy = s.fetcher.proxy
	return s
}

func TestErrorNamesProxyOfEnvironment(t *testing.T) {
	check := func(address, proxy string, advisesKey bool) {
		t.Helper()
		got := errorText(behindProxy(t, address, proxy).Once(t.Context()))
		if !strings.Contains(got, "the proxy "+proxy+": to bypass it, add list.test to $NO_PROXY") ||
			strings.Contains(got, "hunter2") || strings.Contains(got, "$KEY") != advisesKey {
			t.Errorf("%s: %s", address, got)
		}
	}

	for _, status := range []int{403, 407, 502, 503} {
		proxy := serve(t, redirectTo(status, "")).URL
		check("http://list.test/peers", proxy, status == 403) // the server may have sent that one
		check("https://list.test/peers", proxy, false)
		check(serve(t, redirectTo(302, "http://list.test/peers")).URL, proxy, false)

		// This is what Sync, SyncFrom and SyncContext return.
		_, err := behindProxy(t, "http://list.test/peers", proxy).fetcher.fetch(t.Context(), within(patience))
		if want := fmt.Sprint("could not synchronize peers: ", status, " ", http.StatusText(status)); errorText(err) != want {
			t.Errorf("got %q, want exactly %q", err, want)
		}
	}

	signIn := serve(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<html>Sign in</html>") })
	check("http://list.test/peers", signIn.URL, false)
	signIn.Close()
	check("http://list.test/peers", signIn.URL, false)

	direct := serve(t, redirectTo(403, "")).URL
	for _, s := range []*Syncer{
		behindProxy(t, direct, signIn.URL),
		behindProxy(t, "http://list.test/peers", serve(t, redirectTo(302, direct)).URL),
	} {
		if got := errorText(s.Once(t.Context())); !strings.Contains(got, "403") || strings.Contains(got, "proxy") {
			t.Errorf("a request that has bypassed the proxy: %s", got)
		}
	}
}

// The parser takes such a user and the digits of its password for a host and a port.
func TestMalformedProxyIsNotShown(t *testing.T) {
	req := httptest.NewRequest(http.MethodGet, "http://list.test/", nil)
	for _, password := range []string{"4711/hunter2", "4711?hunter2", "4711#hunter2"} {
		proxy, err := url.Parse("http://ann.lee:" + password + "@proxy.test:3128")
		must(t, err)

		got := (&fetcher{proxy: http.ProxyURL(proxy)}).proxyAdvice(req)
		if !strings.Contains(got, "percent-encoding") || strings.Contains(got, "4711") || strings.Contains(got, "hunter2") {
			t.Error(got)
		}
	}
}
