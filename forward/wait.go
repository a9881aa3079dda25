package forward

import (
	"math"
	"net/http"
	"time"
)

// wait is the time that a request has until a node admits it. See [MaxWait].
type wait struct {
	deadline time.Time
	spare    time.Duration // how much the deadline can still grow
	noted    time.Time     // time of the last attempt
}

func (h *Handler) newWait(r *http.Request) wait {
	now := time.Now()
	w := wait{deadline: now.Add(h.maxWait), noted: now}
	if !h.fixedWait {
		w.spare = max(serversLimit(r)/2-h.maxWait, 0)
	}
	return w
}

// note takes the result of an attempt into account.
func (w *wait) note(holderDrains bool) {
	now := time.Now()
	if holderDrains {
		more := min(now.Sub(w.noted), w.spare)
		w.deadline, w.spare = w.deadline.Add(more), w.spare-more
	}
	w.noted = now
}

// serversLimit returns the time that the http.Server's timeouts allow for r. A request that waited
// that long would still run, but lose its body or its reply.
func serversLimit(r *http.Request) time.Duration {
	limit := time.Duration(math.MaxInt64)
	if server, ok := r.Context().Value(http.ServerContextKey).(*http.Server); ok {
		if server.WriteTimeout > 0 {
			limit = server.WriteTimeout
		}
		if server.ReadTimeout > 0 && r.ContentLength != 0 {
			limit = min(limit, server.ReadTimeout)
		}
	}
	return limit
}
