package openstack

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/redact"
)

const (
	tokenHeader = "X-Auth-Token"
	// placeholder is the token that gophercloud sees. authTransport replaces it with the current
	// token. So gophercloud takes no part in logins, but still removes the header from redirects to
	// other hosts.
	placeholder = "current"
	// maxFailures limits the attempts of a request that fails with 500, or that fails with 401
	// although its token is new.
	maxFailures = 3
	// statusRateLimited is Swift's equivalent of 429.
	statusRateLimited = 498
)

// delivery adjusts how authTransport sends one request, and records its effect.
type delivery struct {
	// progress, if not nil, is called with the number of bytes of the body that have been sent. It
	// starts again at 0 if the request is repeated.
	progress func(int64)
	// once means that the request is not idempotent, whatever its method.
	once bool
	// heartbeat means that the request has the parameter heartbeat=on; see awaitResult.
	heartbeat bool
	// stallLimit limits each read from the reply. 0 means patience.
	stallLimit time.Duration

	// maybeDone is set if any attempt has or may have taken effect. The last reply does not show
	// that: a service can refuse the retry of a request that it has already executed.
	maybeDone bool
}

type deliveryKey struct{}

func withDelivery(ctx context.Context, d *delivery) context.Context {
	return context.WithValue(ctx, deliveryKey{}, d)
}

// authTransport adds the token to requests, and sends them again if the service has refused the token or was
// unavailable.
type authTransport struct {
	session *session
	next    http.RoundTripper
	logger  *slog.Logger
	warned  atomic.Int64 // Unix time of the latest warning; at most one warning is logged per second
}

// RoundTrip implements [http.RoundTripper].
func (t *authTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Header.Get(tokenHeader) == "" {
		return t.next.RoundTrip(req)
	}
	giveUp, ok := req.Context().Deadline()
	if !ok {
		giveUp = time.Now().Add(patience)
	}
	d, ok := req.Context().Value(deliveryKey{}).(*delivery)
	if !ok {
		d = new(delivery)
	}
	idempotent := req.Method != http.MethodPost && req.Method != http.MethodPatch && !d.once

	refused, failures, unknown := "", 0, false
	for sent := 0; ; sent++ {
		token, err := t.session.token(req.Context(), refused)
		if err != nil {
			if sent == 0 && req.Body != nil {
				req.Body.Close()
			}
			return nil, err
		}

		resp, err := t.send(req, d, token, sent)
		d.maybeDone = d.maybeDone || !rejected(resp, err)

		var delay time.Duration
		switch classify(idempotent, resp, err) {
		case final:
			if unknown && err == nil && req.Method == http.MethodDelete && resp.StatusCode == http.StatusNotFound {
				resp.StatusCode = http.StatusNoContent // an earlier attempt has deleted the resource
			}
			return resp, err
		case unauthorized:
			refused = token.id
			t.session.login(refused)
			if time.Now().Before(token.expires) {
				failures++
			}
		case failed:
			failures++
			delay = backoff(sent)
		case unavailable:
			delay = max(backoff(sent), retryAfter(resp))
		}
		if failures == maxFailures || !repeatable(req) || req.Context().Err() != nil || time.Now().Add(delay).After(giveUp) {
			return resp, err
		}
		if now := time.Now().Unix(); delay > 0 && t.warned.Swap(now) != now {
			t.logger.Warn("openstack: repeating a request", "method", req.Method, "url", redact.URL(req.URL.String()),
				"status", status(resp), "error", redact.Error(err), "delay", delay)
		}
		unknown = unknown || !rejected(resp, err)
		discard(resp)
		if err := sleep(req.Context(), delay); err != nil {
			return nil, err
		}
	}
}

// send sends a copy of req with a token.
func (t *authTransport) send(req *http.Request, d *delivery, token *token, sent int) (*http.Response, error) {
	r := req.Clone(req.Context())
	r.Header.Set(tokenHeader, token.id)
	if sent > 0 && req.GetBody != nil {
		var err error
		if r.Body, err = req.GetBody(); err != nil {
			return nil, err
		}
	}

	ctx, cancel := context.WithCancelCause(r.Context())
	sending := &stallTimer{cancel: cancel}
	if r.Body != nil && r.Body != http.NoBody {
		r.Body = &requestBody{ReadCloser: r.Body, length: r.ContentLength, report: d.progress, timer: sending}
	}
	if r.Method != http.MethodPut && r.Method != http.MethodPost { // uploads and copies may take any time
		sending.start(patience)
	}

	resp, err := t.next.RoundTrip(r.WithContext(ctx))
	sending.end()
	if err = stalled(ctx, err); err != nil {
		discard(resp)
		cancel(nil)
		return nil, err
	}

	resp.Body = &replyBody{
		ReadCloser: resp.Body,
		ctx:        ctx,
		limit:      cmp.Or(d.stallLimit, patience),
		timer:      &stallTimer{cancel: cancel},
	}
	if d.heartbeat {
		return awaitResult(resp)
	}
	return resp, nil
}

// outcome says what to do after a request.
type outcome int

const (
	final        outcome = iota // return the response
	unauthorized                // send it again with a new token
	failed                      // send it again, a few times
	unavailable                 // send it again, as long as there is time
)

// classify returns the outcome of a request. A request without a reply, or whose gateway got no
// reply, may have taken effect. It is sent again only if a retry does not change the result. 429,
// 498 and 503 ask for another attempt; services also answer 503 if they cannot ask the identity
// service about a token.
func classify(idempotent bool, resp *http.Response, err error) outcome {
	if err != nil {
		if idempotent || rejected(nil, err) {
			return unavailable
		}
		return final
	}
	switch resp.StatusCode {
	case http.StatusUnauthorized:
		return unauthorized
	case http.StatusTooManyRequests, statusRateLimited, http.StatusServiceUnavailable:
		return unavailable
	case http.StatusBadGateway, http.StatusGatewayTimeout:
		if idempotent {
			return unavailable
		}
	case http.StatusInternalServerError:
		if idempotent {
			return failed
		}
	}
	return final
}

// rejected reports whether an attempt has certainly had no effect. A status of 500 or above never
// proves that. For example, Swift answers 503 if too few replicas have stored an object, but those
// replicas then copy the object to the others.
func rejected(resp *http.Response, err error) bool {
	if err != nil {
		dial, ok := errors.AsType[*net.OpError](err)
		return ok && dial.Op == "dial"
	}

	const statusClientClosed = 499
	code := resp.StatusCode
	return code >= 400 && code < statusClientClosed && code != http.StatusRequestTimeout
}

// repeatable reports whether the body of a request can be sent again.
func repeatable(req *http.Request) bool {
	return req.Body == nil || req.Body == http.NoBody || req.GetBody != nil
}

// retryAfter returns the delay that a service demands, or 0.
func retryAfter(resp *http.Response) time.Duration {
	if resp == nil {
		return 0
	}
	seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After"))
	return time.Duration(seconds) * time.Second
}

func status(resp *http.Response) int {
	if resp == nil {
		return 0
	}
	return resp.StatusCode
}

// discard reads the rest of a short reply, so that its connection can be used again.
func discard(resp *http.Response) {
	if resp != nil {
		io.CopyN(io.Discard, resp.Body, 64<<10)
		resp.Body.Close()
	}
}
