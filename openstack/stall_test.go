package openstack_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/openstack/internal/cloudtest"
)

// stallingBody delivers some bytes, and then blocks until its request ends.
type stallingBody struct {
	io.ReadCloser
	ctx  context.Context
	left int
}

func (b *stallingBody) Read(p []byte) (int, error) {
	if b.left == 0 {
		<-b.ctx.Done()
		return 0, b.ctx.Err()
	}
	n, err := b.ReadCloser.Read(p[:min(len(p), b.left)])
	b.left -= n
	return n, err
}

// stallingClient returns a client for a cloud with the object c/a, whose replies to GET stall after
// a number of bytes.
func stallingClient(t *testing.T, after int) *openstack.Client {
	cloud := cloudtest.New()
	opts := options(cloud)
	opts.Transport = roundTripper(func(r *http.Request) (*http.Response, error) {
		resp, err := cloud.RoundTrip(r)
		if err == nil && r.Method == http.MethodGet && strings.HasPrefix(r.URL.Path, "/swift") {
			resp.Body = &stallingBody{ReadCloser: resp.Body, ctx: r.Context(), left: after}
		}
		return resp, err
	})

	c := login(t, opts)
	must(t, c.CreateContainer(t.Context(), "c", nil))
	_, err := c.Upload(t.Context(), "c", "a", bytes.NewReader(data(1000)), openstack.UploadOptions{})
	must(t, err)
	return c
}

func TestStalledReply(t *testing.T) {
	t.Run("a download continues", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			if got, err := read(t, stallingClient(t, 150), "c", "a"); err != nil || !bytes.Equal(got, data(1000)) {
				t.Errorf("got %d bytes and %v", len(got), err)
			}
		})
	})

	t.Run("without any data", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c, start := stallingClient(t, 0), time.Now()
			_, download := read(t, c, "c", "a")
			var list error
			for _, list = range c.Objects(t.Context(), "c", "") {
			}

			for _, err := range []error{download, list} {
				if err == nil || !strings.Contains(err.Error(), "no reply for") {
					t.Errorf("got %v", err)
				}
			}
			if took := time.Since(start); took != 2*time.Minute {
				t.Errorf("took %v, want a minute each", took)
			}
		})
	})

	t.Run("a slow reader is no stall", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r, err := stallingClient(t, 2000).OpenObject(t.Context(), "c", "a")
			must(t, err)
			defer r.Close()

			for range 10 {
				time.Sleep(time.Hour)
				_, err := io.ReadFull(r, make([]byte, 100))
				must(t, err)
			}
		})
	})
}

// TestStalledRequest checks that an upload ends if the cloud stops reading it, but not if the cloud
// is slow.
func TestStalledRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cloud := cloudtest.New()
		c := login(t, options(cloud))
		must(t, c.CreateContainer(t.Context(), "c", nil))
		upload := func(serve func(r *http.Request)) error {
			cloud.Intercept = func(_ http.ResponseWriter, r *http.Request) bool {
				if r.Method == http.MethodPut {
					serve(r)
				}
				return false
			}
			_, err := c.Upload(t.Context(), "c", "a", bytes.NewReader(data(1000)), openstack.UploadOptions{})
			return err
		}

		err := upload(func(r *http.Request) {
			io.CopyN(io.Discard, r.Body, 100)
			<-r.Context().Done()
		})
		if err == nil || !strings.Contains(err.Error(), "no reply for 1m0s") {
			t.Errorf("got %v", err)
		}

		must(t, upload(func(r *http.Request) {
			var body bytes.Buffer
			for range 10 {
				io.CopyN(&body, r.Body, 100)
				time.Sleep(50 * time.Second)
			}
			time.Sleep(10 * time.Minute)
			r.Body = io.NopCloser(&body)
		}))
	})
}
