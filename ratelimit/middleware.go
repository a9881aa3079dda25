package ratelimit

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"
)

// Middleware returns middleware that counts each request as one call. client says who has sent the
// request: use [ByAddress] or [ByPeer], or return the user that you have authenticated. Never return
// a header that senders can choose freely. All requests for which client returns "" share one limit,
// so do not put the sign-in page behind a per-user limit. Middleware panics if client is nil.
//
// It answers 429 if the limit is used up, and 503 if the request cannot be counted, both with
// Retry-After in seconds. A request is counted even if its sender hangs up. Replies get the headers
// of go-chi/httprate, listed below. A 503 has only the first header:
//
//	X-RateLimit-Limit      Limit.Calls
//	X-RateLimit-Remaining  Result.Remaining
//	X-RateLimit-Reset      the end of the window, in Unix seconds, rounded up
//
// It answers 500 for [ErrUnknownProxy]. The proxy's address goes only to the node's logger, at most
// once in 10 s.
func (l *Limiter) Middleware(client func(*http.Request) string) func(http.Handler) http.Handler {
	if client == nil {
		panic("ratelimit: Middleware needs a function that names the client, such as ByAddress()")
	}
	calls := strconv.Itoa(l.limit.Calls)

	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			result, err := l.Allow(context.WithoutCancel(r.Context()), client(r))
			if errors.Is(err, ErrUnknownProxy) {
				http.Error(w, ErrUnknownProxy.Error(), http.StatusInternalServerError)
				return
			}

			// The names are in canonical form, so Set need not allocate a canonical copy.
			header := w.Header()
			header.Set("X-Ratelimit-Limit", calls)
			if err != nil { // Allow has logged it
				// An outer limiter may have set these.
				header.Del("X-Ratelimit-Remaining")
				header.Del("X-Ratelimit-Reset")
				refuse(w, http.StatusServiceUnavailable, timeout)
				return
			}

			end := l.node.Now().Add(result.ResetAfter).Add(time.Second - 1)
			header.Set("X-Ratelimit-Remaining", strconv.Itoa(result.Remaining))
			header.Set("X-Ratelimit-Reset", strconv.FormatInt(end.Unix(), 10))
			if !result.Allowed {
				refuse(w, http.StatusTooManyRequests, result.RetryAfter)
				return
			}
			next.ServeHTTP(w, r)
		})
	}
}

// SetRetryAfter sets the header Retry-After to the time that a refused client must wait, in seconds,
// rounded up. Call it before you write the status. For an allowed call and for the zero Result, it
// does nothing.
func (r Result) SetRetryAfter(w http.ResponseWriter) { setRetryAfter(w, r.RetryAfter) }

func setRetryAfter(w http.ResponseWriter, wait time.Duration) {
	if wait > 0 {
		w.Header().Set("Retry-After", strconv.FormatInt(int64((wait-1)/time.Second)+1, 10))
	}
}

// refuse answers with a status and the time to wait.
func refuse(w http.ResponseWriter, status int, wait time.Duration) {
	setRetryAfter(w, wait)
	http.Error(w, http.StatusText(status), status)
}
