package httpapi

import (
	"net/http"
	"strings"
	"testing"
)

// With ProxyKeepHost, the target sees the host that the browser has in Origin, and redirects to that
// host stay below the path of the proxy.
func TestProxyKeepHost(t *testing.T) {
	backend := echoServer(t)
	h := New(newFake(t), Options{
		Proxies:       []Proxy{newProxy(t, "/app", backend.URL)},
		ProxyKeepHost: true,
	})
	addr, _ := startServer(t, h)
	url := "http://" + addr

	r := send(t, url, "POST", "/app/form", "", "Origin", url)
	if want := "POST /form host=" + addr + " "; !strings.HasPrefix(r.body, want) {
		t.Errorf("the target has received %q, want %q", r.body, want)
	}

	browser := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	defer browser.CloseIdleConnections()
	for _, to := range []string{url + "/login", backend.URL + "/login", "/login"} {
		reply, err := browser.Get(url + "/app/?to=" + to)
		if err != nil {
			t.Fatal(err)
		}
		reply.Body.Close()
		if got := reply.Header.Get("Location"); got != "/app/login" {
			t.Errorf("a redirect to %s goes to %q", to, got)
		}
	}
}
