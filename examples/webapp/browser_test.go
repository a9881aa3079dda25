package main

import (
	"bufio"
	"crypto/tls"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/wait"
)

// trusting accepts the certificate of the test servers.
var trusting = &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}

// browser is a client with cookies, which count for all ports of a host.
type browser struct {
	t      *testing.T
	client *http.Client
	header http.Header
}

func newBrowser(t *testing.T) *browser {
	jar, _ := cookiejar.New(nil)
	return &browser{t, &http.Client{Jar: jar, Transport: trusting, Timeout: wait.Patience}, http.Header{}}
}

// open sends a GET, or a POST of a form, and checks the status.
func (b *browser) open(status int, method, target string, form url.Values) *http.Response {
	b.t.Helper()
	req, err := http.NewRequestWithContext(b.t.Context(), method, target, strings.NewReader(form.Encode()))
	if err != nil {
		b.t.Fatal(err)
	}
	req.Header = b.header.Clone()
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")

	reply, err := b.client.Do(req)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { reply.Body.Close() })
	if reply.StatusCode != status {
		b.t.Fatalf("%s %s: got %s, want %d", method, target, reply.Status, status)
	}
	return reply
}

func (b *browser) get(status int, target string) string {
	b.t.Helper()
	body, err := io.ReadAll(b.open(status, http.MethodGet, target, nil).Body)
	if err != nil {
		b.t.Fatal(err)
	}
	return strings.TrimSpace(string(body))
}

// post sends a form of names and values.
func (b *browser) post(status int, target string, fields ...string) *http.Response {
	b.t.Helper()
	form := url.Values{}
	for i := 0; i < len(fields); i += 2 {
		form.Set(fields[i], fields[i+1])
	}
	reply := b.open(status, http.MethodPost, target, form)
	io.Copy(io.Discard, reply.Body) // frees the connection
	return reply
}

// cookie returns the browser's only cookie, in the form of the header Cookie.
func (b *browser) cookie(site string) string {
	address, _ := url.Parse(site)
	return b.client.Jar.Cookies(address)[0].String()
}

// event is a server-sent event, as a page gets it.
type event struct{ name, data string }

// ended stands for the end of a stream.
var ended = event{name: "the end"}

// tab has a stream of server-sent events.
type tab struct {
	*browser
	lines  *bufio.Scanner
	lastID string
}

// listen opens a tab, whose stream must begin with a reload. It returns the data of that event too.
func (b *browser) listen(site string) (t *tab, state string) {
	b.t.Helper()
	t = &tab{browser: b}
	t.connect(site)
	first := t.next()
	if first.name != "reload" {
		b.t.Fatalf("the stream begins with %q", first)
	}
	return t, first.data
}

// connect opens the tab's next stream, which continues the last one.
func (t *tab) connect(site string) *http.Response {
	t.t.Helper()
	if t.lastID != "" {
		t.header.Set("Last-Event-ID", t.lastID)
		defer t.header.Del("Last-Event-ID")
	}
	reply := t.open(http.StatusOK, http.MethodGet, site+"/api/events", nil)
	t.lines = bufio.NewScanner(reply.Body)
	return reply
}

// next parses the stream up to its next event, and skips heartbeats.
func (t *tab) next() event {
	t.t.Helper()
	var name string
	var data []string
	for t.lines.Scan() {
		field, value, _ := strings.Cut(t.lines.Text(), ":")
		value = strings.TrimPrefix(value, " ")
		switch {
		case field == "event":
			name = value
		case field == "data":
			data = append(data, value)
		case field == "id":
			t.lastID = value
		case t.lines.Text() == "" && data != nil && name != "heartbeat":
			return event{name, strings.Join(data, "\n")}
		case t.lines.Text() == "":
			name, data = "", nil
		}
	}
	if err := t.lines.Err(); err != nil {
		t.t.Fatal(err)
	}
	return ended
}

func (t *tab) want(e event) {
	t.t.Helper()
	if got := t.next(); got != e {
		t.t.Fatalf("got %q, want %q", got, e)
	}
}

// wantDenied reconnects, and expects no event but "denied".
func (t *tab) wantDenied(site string) {
	t.t.Helper()
	t.connect(site)
	t.want(event{name: "denied"})
	t.want(ended)
}
