package forward

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/kith-go/kith/internal/api/duty"
)

// Why a node does not admit a request.
var (
	errNotServed = errors.New("it has not called Serve, or is handing over")
	errLeaving   = errors.New("the node is leaving")
)

// codeFull is the code of a refusal because of MaxForwarded.
const codeFull = "full"

// fail writes a reply of this package.
func fail(w http.ResponseWriter, status int, id duty.ID, cause error) {
	outcome, text := "unknown", "outcome unknown"
	if status == http.StatusServiceUnavailable || status == http.StatusLoopDetected {
		outcome, text = "not-done", "not done"
	}

	h := w.Header()
	h.Set("Kith-Outcome", outcome)
	h.Set("Cache-Control", "no-store")
	if status == http.StatusServiceUnavailable {
		h.Set("Retry-After", "1")
	}
	http.Error(w, fmt.Sprintf("kith: forward to %v: %s (%s)", id, strings.TrimPrefix(cause.Error(), "kith: "), text), status)
}

// abort breaks off the reply to r. Like httputil.ReverseProxy, it does nothing outside of a server.
func abort(r *http.Request) {
	if r.Context().Value(http.ServerContextKey) != nil {
		panic(http.ErrAbortHandler)
	}
}
