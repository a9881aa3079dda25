package programs

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/peers"
)

// follow polls a server for the peers list, in virtual time. Each call is the wait for one version
// of the list, which may be an earlier one. front is the part of the server that runs first.
func follow(t *testing.T, url string, front func(w http.ResponseWriter, r *http.Request) (served bool)) {
	const apiKey = "the-api-key"
	synctest.Test(t, func(t *testing.T) {
		r, begun := record(t), time.Now()

		var version atomic.Int64
		handler := http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			if request.Header.Get("X-Api-Key") != apiKey {
				http.Error(w, "wrong key", http.StatusForbidden)
			} else if !front(w, request) {
				v := version.Load()
				list := fmt.Appendf(nil, `{"replicas": [
					{"pid": 1, "name": "alpha", "ip_address": "10.0.0.1", "port": 6000},
					{"pid": 2, "name": "bravo", "ip_address": "10.0.0.2", "port": 6000},
					{"pid": 3, "name": "charlie", "ip_address": "10.0.0.3", "port": %d}]}`, 6000+v)
				w.Header().Set("ETag", fmt.Sprintf(`"%d"`, v))
				http.ServeContent(w, request, "peers.json", begun.Add(time.Duration(v)*time.Hour), bytes.NewReader(list))
			}
		})

		syncer, err := peers.NewSyncer(peers.SyncerConfig{URL: url, APIKey: apiKey, Client: &http.Client{Transport: server{handler}}})
		r.must(err)
		r.must(syncer.Once(t.Context()))

		for _, want := range []int64{0, 1, 0, 2, 2, 3} {
			version.Store(want)
			r.call(0, time.Hour, func(ctx context.Context, _ int) error {
				for {
					if err := syncer.Once(ctx); err != nil || int64(syncer.Current().Peers[2].Port) == 6000+want {
						return err
					}
					time.Sleep(time.Minute)
				}
			})
		}
	})
}

// The server is a web framework that serves JSON only to requests that name that type.
func TestListServerWantsContentType(t *testing.T) {
	follow(t, "https://config.test/peers", func(w http.ResponseWriter, r *http.Request) bool {
		if r.Header.Get("Content-Type") != "application/json" {
			http.NotFound(w, r)
			return true
		}
		return false
	})
}

// The server redirects to another of its paths, where it wants the key, too.
func TestListServerRedirectsToItself(t *testing.T) {
	follow(t, "https://config.test/latest", func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/latest" {
			http.Redirect(w, r, "/v2/peers", http.StatusFound)
			return true
		}
		return false
	})
}
