package openstack_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/kith-go/kith/openstack"
)

// gatewayFault answers a request in place of a gateway. cloud passes the request on.
type gatewayFault func(w http.ResponseWriter, r *http.Request, cloud http.Handler)

// behindGateway returns a client whose requests pass through a proxy. Those that match meet the
// faults, one each; the last fault applies to all further ones.
func behindGateway(t *testing.T, match func(*http.Request) bool, faults ...gatewayFault) *openstack.Client {
	t.Helper()
	cloud := &httputil.ReverseProxy{
		Rewrite:   func(*httputil.ProxyRequest) {},
		Transport: &http.Transport{DisableKeepAlives: true},
		ErrorLog:  log.New(t.Output(), "", 0),
	}

	var matched atomic.Int32
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fault := pass
		if match(r) {
			fault = faults[min(int(matched.Add(1)), len(faults))-1]
		}
		fault(w, r, cloud)
	}))
	t.Cleanup(func() {
		gateway.Close()
		if n := int(matched.Load()); n < len(faults) {
			t.Errorf("%d requests matched, want %d at least", n, len(faults))
		}
	})

	address, err := url.Parse(gateway.URL)
	must(t, err)
	transport := &http.Transport{Proxy: http.ProxyURL(address), DisableKeepAlives: true}
	return login(t, openstack.Options{Transport: transport})
}

func pass(w http.ResponseWriter, r *http.Request, cloud http.Handler) { cloud.ServeHTTP(w, r) }

// refuse answers with a status, and does not pass the request on.
func refuse(status int) gatewayFault {
	return func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		io.Copy(io.Discard, r.Body)
		w.WriteHeader(status)
	}
}

// loseReply passes the request on, and answers with a status and a body of its own. The status 0
// breaks the connection. Retry-After makes the client give up if last is set.
func loseReply(status int, body string, last bool) gatewayFault {
	return func(w http.ResponseWriter, r *http.Request, cloud http.Handler) {
		cloud.ServeHTTP(httptest.NewRecorder(), r)
		if status == 0 {
			panic(http.ErrAbortHandler)
		}
		if last {
			w.Header().Set("Retry-After", "3600")
		}
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

func isManifest(r *http.Request) bool { return r.URL.Query().Get("multipart-manifest") == "put" }

// uploadLarge uploads an object with several segments.
func uploadLarge(ctx context.Context, c *openstack.Client, container, name string, content []byte) error {
	opts := openstack.UploadOptions{SegmentSize: smallSegment}
	_, err := c.Upload(ctx, container, name, bytes.NewReader(content), opts)
	return err
}

// smallSegment is a segment size for tests that need segments but no volume.
const smallSegment = 1000

// version returns the content of an object with three segments that differ for each letter.
func version(letter string) []byte { return bytes.Repeat([]byte(letter), 2*smallSegment+1) }

// TestUploadWithUnknownOutcome checks that an object which the cloud has stored keeps its segments,
// whatever the client hears about it.
func TestUploadWithUnknownOutcome(t *testing.T) {
	forbidden := refuse(http.StatusForbidden)
	tests := []struct {
		name     string
		faults   []gatewayFault
		succeeds bool
	}{
		{"504", []gatewayFault{loseReply(504, "", true)}, false},
		{"503", []gatewayFault{loseReply(503, "", true)}, false},
		{"500 each time", []gatewayFault{loseReply(500, "", false)}, false},
		{"408", []gatewayFault{loseReply(408, "", false)}, false},
		{"524 of a CDN", []gatewayFault{loseReply(524, "", false)}, false},
		{"504, then refused", []gatewayFault{loseReply(504, "", false), forbidden}, false},
		{"broken connection, then refused", []gatewayFault{loseReply(0, "", false), forbidden}, false},
		{"heartbeats without result", []gatewayFault{loseReply(202, "   ", false), forbidden}, false},
		{"heartbeats, then 503", []gatewayFault{loseReply(202, ` {"Response Status": "503 Oops"}`, true)}, false},
		{"504, then stored", []gatewayFault{loseReply(504, "", false), pass}, true},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			container := newContainer(t)
			must(t, uploadLarge(t.Context(), client, container, "a", version("1")))

			err := uploadLarge(t.Context(), behindGateway(t, isManifest, test.faults...), container, "a", version("2"))
			if test.succeeds != (err == nil) || err != nil && !strings.Contains(err.Error(), "may have been stored") {
				t.Errorf("got %v", err)
			}
			expect(t, container, "a", version("2"))
		})
	}

	t.Run("context ends", func(t *testing.T) {
		container := newContainer(t)
		ctx, cancel := context.WithCancel(t.Context())
		c := behindGateway(t, isManifest, func(_ http.ResponseWriter, r *http.Request, cloud http.Handler) {
			cloud.ServeHTTP(httptest.NewRecorder(), r)
			cancel()
			<-r.Context().Done() // an empty reply could reach the client before it notices
		})

		if err := uploadLarge(ctx, c, container, "a", version("1")); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want Canceled", err)
		}
		expect(t, container, "a", version("1"))
	})
}

// TestUploadOfRefusedManifest checks that a refusal keeps the old object and leaves nothing behind,
// also if it follows the status 202.
func TestUploadOfRefusedManifest(t *testing.T) {
	for _, name := range []string{"by the gateway", "by the cloud"} {
		t.Run(name, func(t *testing.T) {
			container := newContainer(t)
			must(t, uploadLarge(t.Context(), client, container, "a", version("1")))
			old := objects(t, container+"_segments")

			c := behindGateway(t, isManifest, func(w http.ResponseWriter, r *http.Request, cloud http.Handler) {
				if name == "by the gateway" {
					refuse(http.StatusBadRequest)(w, r, cloud)
					return
				}
				manifest, _ := io.ReadAll(r.Body)
				r.Body = io.NopCloser(bytes.NewReader(bytes.Replace(manifest, []byte("/00000001"), []byte("/99999999"), 1)))
				cloud.ServeHTTP(w, r)
			})
			err := uploadLarge(t.Context(), c, container, "a", version("2"))
			if reply, ok := errors.AsType[*openstack.Error](err); !ok || reply.Status != http.StatusBadRequest {
				t.Errorf("got %v, want the status 400", err)
			}

			expect(t, container, "a", version("1"))
			if got := objects(t, container+"_segments"); !slices.Equal(got, old) {
				t.Errorf("segments: got %q, want %q", got, old)
			}
		})
	}
}

// TestUploadWithoutETag checks that an object is not deleted as damaged because a gateway has
// changed the ETag of the reply.
func TestUploadWithoutETag(t *testing.T) {
	container := newContainer(t)
	isPut := func(r *http.Request) bool { return r.Method == http.MethodPut }
	c := behindGateway(t, isPut, loseReply(http.StatusCreated, "", false))

	_, err := c.Upload(t.Context(), container, "a", strings.NewReader("x"), openstack.UploadOptions{})
	must(t, err)
	expect(t, container, "a", []byte("x"))
}

// TestUploadWithRateLimit checks that each kind of request is repeated after the status 498.
func TestUploadWithRateLimit(t *testing.T) {
	container := newContainer(t)
	for _, method := range []string{http.MethodPost, http.MethodHead, http.MethodPut, http.MethodGet, http.MethodDelete} {
		c := behindGateway(t, func(r *http.Request) bool { return r.Method == method }, refuse(498), pass)

		must(t, uploadLarge(t.Context(), c, container, "a", version("1")))
		if got, err := read(t, c, container, "a"); err != nil || !bytes.Equal(got, version("1")) {
			t.Errorf("%s: read %d bytes, %v", method, len(got), err)
		}
		must(t, c.DeleteObject(t.Context(), container, "a"))
	}

	// A rate limit has deleted nothing.
	c := behindGateway(t, func(r *http.Request) bool { return r.Method == http.MethodDelete }, refuse(498), pass)
	if err := c.DeleteObject(ctx, container, "a"); !errors.Is(err, openstack.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
}

// TestObjectsDeletedWithoutReply checks that a deletion succeeds although its reply is lost.
func TestObjectsDeletedWithoutReply(t *testing.T) {
	container := newContainer(t)
	must(t, uploadLarge(t.Context(), client, container, "a", version("1")))

	isDelete := func(r *http.Request) bool { return r.Method == http.MethodDelete }
	c := behindGateway(t, isDelete, loseReply(http.StatusGatewayTimeout, "", false), pass)
	must(t, c.DeleteObject(t.Context(), container, "a"))

	if got := append(objects(t, container), objects(t, container+"_segments")...); len(got) > 0 {
		t.Errorf("left behind: %q", got)
	}
}
