package peers

import (
	"net/http"
	"strconv"
	"time"
)

// maxRetryAfter limits Retry-After, so that one wrong header does not end the synchronization.
const maxRetryAfter = time.Hour

// retryAfter returns the pause that a response asks for, 0 if it has no valid Retry-After. A date
// counts from the response's own Date, so that the clocks need not agree.
func retryAfter(header http.Header) time.Duration {
	value := header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}

	until, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	now, err := http.ParseTime(header.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	return min(max(until.Sub(now), 0), maxRetryAfter)
}
