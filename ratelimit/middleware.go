package ratelimit

import (
	"context"
	"net/http"
	"strconv"
	"time"
)

// Middleware returns middleware that counts each request as one call. client says who has sent the
// request: use [ByAddress], or return the user that you have authenticated. Never return a header
// that senders can choose freely. All requests for which client returns "" share one limit, so keep
// the sign-in outside a limit for each user. Middleware panics if client is nil.
//
// It answers 429 if the limit is used up, and 503 if the request cannot be counted, both with
// Retry-After in seconds. A request is counted even if its sender hangs up. Replies get the headers
// of go-chi/httprate, of which a 503 has only the first:
//
//	X-RateLimit-Limit      Limit.Calls
//	X-RateLimit-Remaining  Result.Remaining
//	X-RateLimit-Reset      the end of the window, in Unix seconds, rounded up
func (l *Limiter) Middleware(client func(*http.Request) string) func(http.Handler) http.Handler {
	if client == nil {
		panic("ratelimit: Middleware needs a function that names the client, such as ByAddress()")
	}
	calls := strconv.Itoa(l.limit.Calls)

	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			result, err := l.Allow(context.WithoutCancel(r.Context()), client(r))

			// The names are in canonical form, which Set need not copy.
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

// refuse answers with a status, and the positive time to wait, rounded up to seconds.
func refuse(w http.ResponseWriter, status int, wait time.Duration) {
	w.Header().Set("Retry-After", strconv.FormatInt(int64((wait-1)/time.Second)+1, 10))
	http.Error(w, http.StatusText(status), status)
}
