package httpapi

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	neturl "net/url"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
)

func newProxy(t *testing.T, path, target string) Proxy {
	t.Helper()
	p, err := NewProxy(path, target)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestNewProxy(t *testing.T) {
	for _, tt := range []struct{ path, target, wantErr string }{
		{"/api7", "http://127.0.0.1:8888", ""},
		{"/api7", "https://example.com/base/", ""},
		{"/api7", "127.0.0.1:8888", ""},
		{"/api7", "[::1]:8888", ""},
		{"/api.v-7", "group:db", ""},
		{"api7", "http://127.0.0.1:8888", "one segment"},
		{"/", "http://127.0.0.1:8888", "one segment"},
		{"", "http://127.0.0.1:8888", "one segment"},
		{"/a/b", "http://127.0.0.1:8888", "one segment"},
		{"/..", "http://127.0.0.1:8888", "one segment"},
		{"/a%20b", "http://127.0.0.1:8888", "one segment"},
		{"/data", "http://127.0.0.1:8888", "path of the API"},
		{"/functions", "group:db", "path of the API"},
		{"/x", "group:", "name of the group"},
		{"/x", "", "neither"},
		{"/x", "example.com", "neither"},
		{"/x", "ftp://example.com", "scheme"},
		{"/x", "http://user:pw@example.com", "user"},
		{"/x", "http://example.com/?q=1", "query"},
		{"/x", `"http://example.com"`, "in quotes"},
		{"/x", `'example.com:80'`, "in quotes"},
		{"/x", `"example.com"`, "in quotes"},
		{"/x", `"example.com":80`, ""}, // only its requests fail, so the agent starts
	} {
		_, err := NewProxy(tt.path, tt.target)
		if (err == nil) != (tt.wantErr == "") || err != nil && !strings.Contains(err.Error(), tt.wantErr) {
			t.Errorf("%s=%s: %v, want %q", tt.path, tt.target, err, tt.wantErr)
		}
	}
}

// echoServer replies with what it receives. It upgrades connections, and then returns each line.
func echoServer(t *testing.T) *httptest.Server {
	t.Helper()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			conn, rw, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			defer conn.Close()
			fmt.Fprint(rw, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			rw.Flush()
			io.Copy(conn, rw)
			return
		}
		switch {
		case strings.HasSuffix(r.URL.Path, "/drop"):
			io.Copy(io.Discard, r.Body)
			panic(http.ErrAbortHandler)
		case strings.HasSuffix(r.URL.Path, "/hang"):
			<-r.Context().Done()
			return
		case r.URL.Query().Has("to"):
			w.Header().Set("Location", r.URL.Query().Get("to"))
			w.WriteHeader(http.StatusSeeOther)
			return
		case strings.HasSuffix(r.URL.Path, "/length"):
			w.Header().Set("Content-Length", "2")
			io.WriteString(w, "1")
			http.NewResponseController(w).Flush()
			<-r.Context().Done()
			return
		}
		w.Header().Set("Cache-Control", "max-age=1")
		if strings.HasSuffix(r.URL.Path, "/stream") {
			for {
				if _, err := fmt.Fprintln(w, "tick"); err != nil || http.NewResponseController(w).Flush() != nil {
					return
				}
				select {
				case <-r.Context().Done():
					return
				case <-time.After(time.Millisecond):
				}
			}
		}
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s host=%s", r.Method, r.URL.RequestURI(), r.Host)
		for _, name := range []string{"Authorization", "Cookie", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Prefix", "X-Mine", "X-Hop"} {
			if value := r.Header.Get(name); value != "" {
				fmt.Fprintf(w, " %s=%s", strings.ToLower(name), value)
			}
		}
		for name := range r.Header {
			if strings.Contains(name, "_") {
				fmt.Fprintf(w, " %s", name)
			}
		}
		fmt.Fprintf(w, " %s", body)
	}))
	t.Cleanup(srv.Close)
	return srv
}

func TestProxy(t *testing.T) {
	long.Test(t)
	backend := echoServer(t)
	host := backend.Listener.Addr().String()
	gone := httptest.NewServer(nil)
	gone.Close()
	h := New(newFake(t), Options{Proxies: []Proxy{
		newProxy(t, "/api7", backend.URL), newProxy(t, "/base", backend.URL+"/b/"), newProxy(t, "/gone", gone.URL), newProxy(t, "/db", "group:db"),
	}})
	addr, stop := startServer(t, h)
	url := "http://" + addr
	for target, want := range map[string]string{
		"/api7":                  "POST / host=" + host,
		"/api7/foo?a=1&b=%2F":    "POST /foo?a=1&b=%2F host=" + host,
		"/api7/a%2Fb/":           "POST /a%2Fb/ host=" + host,
		"/base/c":                "POST /b/c host=" + host,
		"/base":                  "POST /b host=" + host,
		"/base/":                 "POST /b/ host=" + host,
		"/api7/?p=a;b=c&d=100%&": "POST /?p=a;b=c&d=100%& host=" + host,
		"/api7/http://evil.com/": "POST /http://evil.com/ host=" + host,
	} {
		r := send(t, url, "POST", target, "body", "X-Mine", "1", "X-Hop", "2", "Connection", "X-Hop", "X-Forwarded-For", "6.6.6.6", "X-Forwarded-Host", "evil", "X_Forwarded_For", "6.6.6.6", "Authorization", "Bearer its-own")
		prefix, _ := cutPath(target)
		prefix, _, _ = strings.Cut(prefix, "?")
		more := " authorization=Bearer its-own x-forwarded-for=127.0.0.1 x-forwarded-host=" + addr + " x-forwarded-proto=http x-forwarded-prefix=/" + prefix + " x-mine=1 body"
		if r.code != 200 || r.body != want+more || r.Get("Cache-Control") != "max-age=1" || r.Get("X-Content-Type-Options") != "" {
			t.Errorf("%s: %d %v\n%s\n%s", target, r.code, r.Header, r.body, want+more)
		}
	}
	for target, code := range map[string]int{
		"/api7/../secret": 400, "/api7/%2e%2e/secret": 400, "/base/x/..%2f..%2fsecret": 400, `/base/..%5csecret`: 400,
		"/gone/x": 502, "/db/x": 503, "/api8/x": 404,
	} {
		send(t, url, "POST", target, "").wantError(t, target, code, "", 0)
	}

	send(t, url, "POST", "/api7/drop", "x").wantError(t, "a request without a reply", 504, "", outcome.Unknown)
	for _, tt := range []struct{ path, to, want string }{
		{"/api7", "/login?a=/", "/api7/login?a=/"},
		{"/api7", "/api7/login", "/api7/login"},
		{"/api7", backend.URL + "/login", "/api7/login"},
		{"/api7", "http://localhost/login", "/api7/login"},
		{"/api7", "login", "login"},
		{"/api7", "//example.com/login", "//example.com/login"},
		{"/api7", "https://example.com/login", "https://example.com/login"},
		{"/base", "/b", "/base"},
		{"/base", "/b/login", "/base/login"},
		{"/base", "/bar", "/bar"},
	} {
		r := httptest.NewRequest("GET", tt.path+"?to="+neturl.QueryEscape(tt.to), nil)
		r.Host, r.RemoteAddr = "localhost", "127.0.0.1:50000"
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if got := w.Header().Get("Location"); got != tt.want {
			t.Errorf("%s: the redirect to %s leads to %q, want %q", tt.path, tt.to, got, tt.want)
		}
	}

	// A request whose target names another server is for the configured one.
	w := dial(t, addr, "")
	fmt.Fprintf(w, "GET http://localhost/api7/x HTTP/1.1\r\nHost: localhost\r\n\r\n")
	if a := w.receive(); a.code != 200 || !strings.HasPrefix(a.body, "GET /x host="+host) {
		t.Errorf("an absolute target: %+v", a)
	}
	fmt.Fprintf(w, "CONNECT api7:80 HTTP/1.1\r\nHost: localhost\r\n\r\n")
	if a := w.receive(); a.code < 400 {
		t.Errorf("CONNECT: %+v", a)
	}

	w = dial(t, addr, "") // a refused CONNECT ends its connection
	fmt.Fprintf(w, "GET /api7/x HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAAP__\r\n\r\n")
	if a := w.receive(); a.code != 200 {
		t.Errorf("an upgrade to HTTP/2: %+v", a)
	}

	// Streams and upgraded connections last until the server ends.
	resp, err := http.Get(url + "/api7/stream")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if line, err := bufio.NewReader(resp.Body).ReadString('\n'); line != "tick\n" {
		t.Errorf("the stream begins with %q, %v", line, err)
	}
	known, err := http.Get(url + "/api7/length")
	if err != nil {
		t.Fatal(err)
	}
	defer known.Body.Close()
	if n, err := known.Body.Read(make([]byte, 2)); n != 1 || err != nil {
		t.Errorf("the beginning of a reply of a known length: %d bytes, %v", n, err)
	}
	hanging := make(chan response, 1)
	go func() {
		resp, err := http.Post(url+"/api7/hang", "", nil)
		if err != nil {
			hanging <- response{}
			return
		}
		resp.Body.Close()
		hanging <- response{code: resp.StatusCode}
	}()
	wait.Until(t, "all requests are in progress", func() bool { return h.proxied.len() == 3 })
	conn := dial(t, addr, "")
	fmt.Fprintf(conn, "GET /api7/ws HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	upgraded, err := http.ReadResponse(conn.r, nil)
	if err != nil || upgraded.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("the upgrade: %+v, %v", upgraded, err)
	}
	for _, line := range []string{"one\n", "two\n"} {
		io.WriteString(conn, line)
		if got, err := conn.r.ReadString('\n'); got != line {
			t.Errorf("echo of %q: %q, %v", line, got, err)
		}
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
	if r := <-hanging; r.code != 0 && r.code != 504 {
		t.Errorf("a request in progress when the server ends has the status %d", r.code)
	}
	if _, err := conn.r.ReadByte(); err == nil {
		t.Error("the upgraded connection has survived its server")
	}
	if h.proxied.len() != 0 {
		t.Errorf("%d requests are in progress", h.proxied.len())
	}
}

// TestProxyAccess: without a token proxies serve this machine only, and the pages behind them cannot use the API. With one they
// need it, unless they are open, and the token stays here.
func TestProxyAccess(t *testing.T) {
	backend := echoServer(t)
	proxies := []Proxy{newProxy(t, "/app", backend.URL)}
	proxies = append(proxies, newProxy(t, "/public", backend.URL).Open())
	open, guarded := Options{Proxies: proxies}, Options{Proxies: proxies, Token: "secret"}
	local := Options{Proxies: proxies, Token: "secret", Local: true}
	const token = "Bearer secret"
	for _, tt := range []struct {
		options Options
		target  string
		code    int
		header  []string
	}{
		{open, "/app/", 200, nil},
		{open, "/app/", 403, []string{"Host", "example.com"}},
		{open, "/app/", 403, []string{"Origin", "http://example.com"}},
		{open, "/app/", 403, []string{"Sec-Fetch-Site", "cross-site"}},
		{open, "/app/", 200, []string{"Sec-Fetch-Site", "same-origin", "Origin", "http://localhost"}},
		{open, "/nodes", 200, []string{"Sec-Fetch-Site", "none"}},
		{open, "/nodes", 403, []string{"Sec-Fetch-Site", "same-origin"}},
		{open, "/nodes", 403, []string{"Origin", "http://localhost"}},
		{Options{}, "/nodes", 200, []string{"Sec-Fetch-Site", "same-origin", "Origin", "http://localhost"}},
		{guarded, "/public/", 200, []string{"Host", "example.com", "Origin", "http://example.org"}},
		{guarded, "/app/", 200, []string{"Authorization", token}},
		{guarded, "/nodes", 401, nil},
		{guarded, "/app/", 401, nil},
		{guarded, "/public/", 200, []string{"Authorization", token}},
		{local, "/app/", 401, nil},
		{local, "/public/", 200, nil},
		{local, "/public/", 403, []string{"Host", "example.com"}},
	} {
		r := httptest.NewRequest("GET", tt.target, nil)
		r.Host, r.RemoteAddr = "localhost", "127.0.0.1:50000"
		for i := 0; i < len(tt.header); i += 2 {
			r.Header.Set(tt.header[i], tt.header[i+1])
		}
		if host := r.Header.Get("Host"); host != "" {
			r.Host = host
		}
		w := httptest.NewRecorder()
		h := New(newFake(t), tt.options)
		h.ServeHTTP(w, r)
		if h.backends != nil {
			h.backends.CloseIdleConnections()
		}
		lacksRemedy := tt.target == "/app/" && w.Code == 401 && !strings.Contains(w.Body.String(), "--proxy-open /app")
		if w.Code != tt.code || lacksRemedy || strings.Contains(w.Body.String(), "secret") {
			t.Errorf("%s with %q is %d, want %d: %s", tt.target, tt.header, w.Code, tt.code, w.Body)
		}
	}
}

// TestProxyFollowsLeader: requests go to the address of the group's leader as soon as it changes.
func TestProxyFollowsLeader(t *testing.T) {
	node, err := kith.Start(t.Context(), kith.Config{Standalone: true, PeersPath: "none.json"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	addr, _ := startServer(t, New(node, Options{Proxies: []Proxy{newProxy(t, "/db", "group:db")}}))
	get := func() response { return send(t, "http://"+addr, "GET", "/db/x", "") }
	wait.Until(t, "the group is known to be empty", func() bool { return strings.Contains(get().body, "no members") })

	join := func(name, data string) *group.Member {
		t.Helper()
		member, err := node.Group("db").Join(context.Background(), group.Name(name), group.Data([]byte(data)))
		if err != nil {
			t.Fatal(err)
		}
		return member
	}
	first, second := echoServer(t), echoServer(t)
	leader := join("a", "not yet")
	wait.Until(t, "the leader has no address", func() bool {
		r := get()
		return r.code == 503 && strings.Contains(r.body, "not yet") && r.Get("Retry-After") != ""
	})
	join("b", " "+second.URL+"/admin\n")
	if err := leader.Update(t.Context(), []byte(first.Listener.Addr().(*net.TCPAddr).String())); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the address of the leader is used", func() bool { return strings.Contains(get().body, "GET /x host="+first.Listener.Addr().String()) })
	if err := leader.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	wait.Until(t, "the next leader is used", func() bool {
		return strings.Contains(get().body, "GET /admin/x host="+second.Listener.Addr().String())
	})
	t.Logf("the next leader is used after %v", time.Since(began))
}
