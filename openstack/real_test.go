package openstack_test

import (
	"context"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith/openstack"
)

// TestRealKeystone makes 10,000 calls from 200 goroutines to a real cloud while its tokens expire and its Keystone is
// killed, which .ci/openstack starts again. Each call has two minutes. None may fail, and there is at most one login
// per expiry. Tokens must live for ten seconds at least: Swift asks Keystone about a new one once for each caller, which
// takes up to five seconds on two processors.
func TestRealKeystone(t *testing.T) {
	const callers, calls = 200, 50
	pidFile := os.Getenv("KITH_KEYSTONE_PID")
	if !*realCloud || pidFile == "" {
		t.Skip(`needs servers; "make test-openstack" runs it`)
	}
	lifetime, err := time.ParseDuration(os.Getenv("TOKEN_LIFETIME") + "s")
	must(t, err)
	container := newContainer(t)

	var logins atomic.Int32
	base := http.DefaultTransport.(*http.Transport).Clone()
	base.MaxIdleConnsPerHost = callers
	start := time.Now()
	c := login(t, openstack.Options{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		resp, err := base.RoundTrip(r)
		if err == nil && resp.StatusCode == http.StatusCreated && strings.HasSuffix(r.URL.Path, "/auth/tokens") {
			logins.Add(1)
		}
		return resp, err
	})})
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for range calls {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				for _, err := range c.Objects(ctx, container, "") {
					if err != nil {
						t.Error(err)
					}
				}
				cancel()
			}
		})
	}
	for range 2 {
		time.Sleep(lifetime * 3 / 4)
		text, err := os.ReadFile(pidFile)
		must(t, err)
		pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
		must(t, err)
		must(t, syscall.Kill(pid, syscall.SIGTERM))
	}
	wg.Wait()
	elapsed := time.Since(start)
	// Keystone rounds the end of a token down to a whole second.
	if n, limit := int(logins.Load()), int(elapsed/(lifetime-time.Second))+1; n > limit {
		t.Errorf("%d logins in %v, want at most %d: one per expiry", n, elapsed, limit)
	}
	t.Logf("%d calls, %d logins in %v", callers*calls, logins.Load(), elapsed)
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }
