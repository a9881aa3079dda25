package client

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/kith-go/kith/internal/api/admit"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/api/usage"
	"github.com/kith-go/kith/internal/base/fair"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// maxRequests limits the key reads that a client has in progress, and separately its writes. Each
// request takes a connection. Further requests first wait in the client, where a timeout costs the
// agent nothing.
const maxRequests = 256

func newGate() *admit.Gate {
	return admit.NewGate(httpwire.UploadWindow, new(usage.Queue)).AllowBurst(httpwire.UploadBurst)
}

// newUserAgent returns the header that names this program. A random part distinguishes its clients.
func newUserAgent() string {
	path, _ := os.Executable()
	return fmt.Sprintf("%s kith-client (%.8s)", url.PathEscape(filepath.Base(path)), rand.Text())
}

// admit blocks until r may be sent. It leaves half of ctx's time for the request itself, because a
// request sent at the last moment would only waste the agent's work.
func (c *Client) admit(ctx context.Context, r *request) (leave func(), err error) {
	if !httpwire.IsKeyRequest(r.method, r.path) || r.method == "" && c.stale { // stale reads work during an outage
		return func() {}, nil
	}

	gate, size := c.writes, int64(max(len(r.body), httpwire.UploadWindow/maxRequests))
	if r.method == "" {
		gate = c.reads
	}
	if size == int64(len(r.body)) {
		ctx = fair.WithClient(ctx, "large") // large requests take turns with small requests
	}

	if err := gate.Enter(ctx, size, patience(ctx)/2); err != nil {
		return nil, r.fail(err, outcome.NotDone)
	}
	return func() { gate.Leave(size) }, nil
}

// openPatiently is like open, but retries when an overloaded agent asks for that and ctx leaves
// enough time. It does not retry calls to handlers: the program has set a handler's limits, so
// callers should see the refusal.
func (c *Client) openPatiently(ctx context.Context, r request) (*response, error) {
	if r.once || r.forHandler {
		return c.open(ctx, r)
	}

	limit := patience(ctx)
	if r.timeout > 0 {
		limit = min(limit, r.timeout)
	}

	for began := time.Now(); ; {
		resp, err := c.open(ctx, r)
		refusal, ok := errors.AsType[*ReplyError](err)
		if !ok || refusal.retryAfter == 0 || !errors.Is(err, ErrOverloaded) || outcome.Of(err) != outcome.NotDone {
			return resp, err
		}

		pause := retry.Jitter(2 * refusal.retryAfter)
		if time.Since(began)+pause+leastShare > limit {
			return nil, err
		}
		if !wakeup.Sleep(ctx, pause) {
			return nil, r.fail(context.Cause(ctx), outcome.NotDone)
		}
	}
}

// retryAfter returns the pause that a reply with the status 429 asks for, and otherwise 0.
func retryAfter(resp *http.Response) time.Duration {
	seconds, err := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 16)
	if err != nil || resp.StatusCode != http.StatusTooManyRequests {
		return 0
	}
	return time.Duration(seconds) * time.Second
}
