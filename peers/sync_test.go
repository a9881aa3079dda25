package peers

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"
)

// serve starts a server that ends with the test.
func serve(t *testing.T, handler http.HandlerFunc) *httptest.Server {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server
}

func TestSync(t *testing.T) {
	file := read(t, "../testdata/peers/replicas.json")
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		for header, want := range map[string]string{
			"X-Api-Key": "secret", "Content-Type": "application/json", "Accept": "application/json",
		} {
			if got := r.Header.Get(header); got != want {
				t.Errorf("%s is %q, want %q", header, got, want)
			}
		}
		if r.Method != http.MethodGet || r.URL.Path != "/peers" {
			t.Errorf("request is %s %s", r.Method, r.URL)
		}
		fmt.Fprint(w, file)
	})
	t.Setenv("PEERS_SYNC_URL", server.URL+"/peers")
	t.Setenv("PEERS_SYNC_APIKEY", "secret")
	if url, key, err := SyncEnv(); err != nil || url != server.URL+"/peers" || key != "secret" {
		t.Errorf("the environment says %q, %q, %v", url, key, err)
	}
	list, err := Sync()
	if err != nil || string(encoded(t, list)) != file {
		t.Errorf("synchronized %+v, %v", list, err)
	}
	if err := list.Dump(""); err == nil || list.Source() != "" {
		t.Errorf("a list from a server has the file %q", list.Source())
	}
}

// gzipped returns n spaces, compressed.
func gzipped(n int) []byte {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	io.CopyN(z, spaces{}, int64(n))
	z.Close()
	return b.Bytes()
}

type spaces struct{}

func (spaces) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = ' '
	}
	return len(p), nil
}

func TestSyncBadServers(t *testing.T) {
	good := string(encoded(t, some(3)))
	bomb := gzipped(MaxFileSize + 1)
	for _, test := range []struct {
		name    string
		handler http.HandlerFunc
		want    string // text of the error, exact if it begins with "could"
	}{
		{"403", func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(403); fmt.Fprint(w, good) },
			"could not synchronize peers: 403 Forbidden"},
		{"500", func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(500) },
			"could not synchronize peers: 500 Internal Server Error"},
		{"201", func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(201); fmt.Fprint(w, good) },
			"could not synchronize peers: 201 Created"},
		{"304 unasked", func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(304) },
			"could not synchronize peers: 304 Not Modified"},
		{"hangs", func(w http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
			"no complete answer within 200ms"},
		{"hangs half-way", func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, good[:20])
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		}, "no complete answer within 200ms"},
		{"half a body", func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Length", fmt.Sprint(len(good)))
			fmt.Fprint(w, good[:len(good)/2])
		}, "reading the answer: unexpected EOF"},
		{"half a list", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, good[:len(good)/2]) },
			"the file ends in the middle"},
		{"nothing", func(w http.ResponseWriter, r *http.Request) {}, "the file is empty"},
		{"a page", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "<html>log in</html>") },
			"the answer (text/html; charset=utf-8) is not a list of peers"},
		{"10 GB", func(w http.ResponseWriter, r *http.Request) { io.CopyN(w, spaces{}, 10<<30) },
			"larger than 4 MiB"},
		{"10 GB in gzip", func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Encoding", "gzip")
			w.Write(bomb)
		}, "larger than 4 MiB"},
		{"hangs up", func(w http.ResponseWriter, r *http.Request) { panic(http.ErrAbortHandler) }, "EOF"},
		{"redirects endlessly", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/again", http.StatusFound) },
			"more than 10 redirects"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			server := serve(t, test.handler)
			timeout := patience // a slow machine must not look like a hanging server
			if strings.HasPrefix(test.name, "hangs") {
				timeout = 200 * time.Millisecond
			}
			got, err := newFetcher(SyncerConfig{URL: server.URL, APIKey: "secret"}).fetch(t.Context(), within(timeout))
			if got != nil || err == nil || !strings.Contains(err.Error(), test.want) {
				t.Fatalf("got %v, error %v, want %q", got, err, test.want)
			}
			if strings.HasPrefix(test.want, "could") && err.Error() != test.want {
				t.Errorf("error is %q, want exactly %q", err, test.want)
			}
			if strings.HasPrefix(test.want, "larger") && !errors.Is(err, ErrTooLarge) {
				t.Errorf("error is %v, want ErrTooLarge", err)
			}
			if strings.Contains(err.Error(), "secret") {
				t.Errorf("the error contains the key: %v", err)
			}
		})
	}
}

// TestSyncNamesURL: errors of Validate name the URL.
func TestSyncNamesURL(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "{\n\"replicas\": []}") })
	list, err := SyncFrom(server.URL+"/?token=secret", "key")
	must(t, err)
	want := "peers: " + server.URL + "/?xxxxx:2:1: replicas: the list is empty: give at least one peer"
	if err := list.Validate(); err == nil || err.Error() != want {
		t.Errorf("error is %v, want %s", err, want)
	}
}

func TestSyncEnv(t *testing.T) {
	for _, test := range []struct{ url, key, wantURL, wantKey, problem string }{
		{"", "", "", "", "could not find $PEERS_SYNC_URL"},
		{"", "k", "", "", "could not find $PEERS_SYNC_URL"},
		{"http://a", "", "http://a", "", "could not find $PEERS_SYNC_APIKEY"},
		{"http://a", "k", "http://a", "k", ""},
	} {
		t.Setenv("PEERS_SYNC_URL", test.url)
		t.Setenv("PEERS_SYNC_APIKEY", test.key)
		if url, key, err := SyncEnv(); url != test.wantURL || key != test.wantKey || errorText(err) != test.problem {
			t.Errorf("%+v: got %q, %q, %v", test, url, key, err)
		}
	}
}

func TestSyncNamesVariableOfBadURL(t *testing.T) {
	t.Setenv("PEERS_SYNC_APIKEY", "k")
	for url, cause := range map[string]string{`"http://a"`: "in quotes", "a/peers.json": "must begin with"} {
		t.Setenv("PEERS_SYNC_URL", url)
		if _, err := Sync(); !strings.Contains(errorText(err), "$PEERS_SYNC_URL") || !strings.Contains(errorText(err), cause) {
			t.Errorf("%s: %v", url, err)
		}
	}
}

func TestSyncGzip(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
			t.Errorf("accepted encodings are %q", r.Header.Get("Accept-Encoding"))
		}
		w.Header().Set("Content-Encoding", "gzip")
		z := gzip.NewWriter(w)
		z.Write(encoded(t, some(3)))
		z.Close()
	})
	if list, err := SyncFrom(server.URL, ""); err != nil || len(list.Peers) != 3 {
		t.Errorf("synchronized %v, %v", list, err)
	}
}

func TestSyncBadURL(t *testing.T) {
	for _, test := range []struct{ url, want string }{
		{"", "must begin with http"},
		{"::", "bad URL"},
		{"http://[::1", "bad URL"},
		{"http://user:secret@host\x7f/", "bad URL"},
		{"ftp://example.com/peers", "must begin with http"},
		{"example.com/peers", "must begin with http"},
		{"http:///peers", "the host is missing"},
		{"http://user:secret@127.0.0.1:1/?token=secret", "peers from http://xxxxx@127.0.0.1:1/?xxxxx: dial"},
	} {
		list, err := SyncFrom(test.url, "key")
		if list != nil || err == nil || !strings.Contains(err.Error(), test.want) || !strings.HasPrefix(err.Error(), "peers: ") {
			t.Errorf("%s: %v, error %v, want %q", test.url, list, err, test.want)
		} else if strings.Contains(err.Error(), "secret") {
			t.Errorf("the error contains a secret: %v", err)
		}
	}
	if _, err := SyncFrom("http://127.0.0.1:1/", "line\nbreak"); err == nil || strings.Contains(err.Error(), "break") {
		t.Errorf("bad key: %v", err)
	}
}

func TestSyncContext(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	ctx, cancel := context.WithCancelCause(t.Context())
	enough := errors.New("enough")
	time.AfterFunc(10*time.Millisecond, func() { cancel(enough) })
	if _, err := SyncContext(ctx, server.URL, ""); !errors.Is(err, enough) {
		t.Errorf("error is %v, want the cause", err)
	}
}

func TestSyncContentType(t *testing.T) {
	type statuses struct{ typed, untyped int }
	for _, test := range []struct {
		name       string
		first      statuses
		second     statuses
		retryAfter string
		requests   string // of both attempts: T has the header, and u lacks it
		err        string // of the second attempt
	}{
		{name: "accepted", first: statuses{200, 200}, second: statuses{200, 200}, requests: "T T"},
		{name: "required", first: statuses{200, 415}, second: statuses{200, 415}, requests: "T T"},
		{name: "not signed", first: statuses{403, 200}, second: statuses{403, 200}, requests: "Tu u"},
		{name: "no body expected", first: statuses{400, 200}, second: statuses{400, 200}, requests: "Tu u"},
		{name: "required later", first: statuses{403, 200}, second: statuses{200, 415}, requests: "Tu uT"},
		{name: "wrong key", first: statuses{403, 415}, second: statuses{403, 415}, requests: "Tu Tu", err: "403 Forbidden"},
		{name: "missing object", first: statuses{403, 404}, second: statuses{403, 404}, requests: "Tu Tu", err: "404 Not Found"},
		{name: "failure", first: statuses{500, 200}, second: statuses{429, 200}, requests: "T T", err: "429 Too Many Requests"},
		{name: "rate limit", first: statuses{403, 200}, second: statuses{403, 200}, retryAfter: "60", requests: "T T", err: "403 Forbidden"},
	} {
		t.Run(test.name, func(t *testing.T) {
			var mu sync.Mutex
			var requests string
			server := serve(t, func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()

				now := test.first
				if strings.Contains(requests, " ") {
					now = test.second
				}
				status, mark := now.typed, "T"
				if r.Header.Get("Content-Type") == "" {
					status, mark = now.untyped, "u"
				}
				requests += mark

				w.Header().Set("Retry-After", test.retryAfter)
				w.WriteHeader(status)
				w.Write(encoded(t, some(3)))
			})
			s, err := NewSyncer(SyncerConfig{URL: server.URL})
			must(t, err)

			s.Once(t.Context())
			mu.Lock()
			requests += " "
			mu.Unlock()
			err = s.Once(t.Context())

			mu.Lock()
			defer mu.Unlock()
			if got := strings.TrimPrefix(errorText(err), "could not synchronize peers: "); got != test.err || requests != test.requests {
				t.Errorf("requests %q, error %q; want %q, %q", requests, got, test.requests, test.err)
			}
		})
	}
}
