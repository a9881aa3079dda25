package forward

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/api/duty"
)

// The codes of refusals.
const (
	codeFull     = "full" // because of MaxForwarded
	codeDraining = "draining"
)

// Why a node does not admit a request.
var (
	errNotServed = errors.New("it has not called Serve, or is handing over")
	errDraining  = errors.New("it is handing over")
	errLeaving   = errors.New("the node is leaving")
)

// Errors for a Handler that was created with a missing argument.
var (
	errNoGroup = errors.New("the group is nil; pass the result of Node.Group to forward.Leader")
	errNoSet   = errors.New("the set is nil or has no name; pass the result of Node.Shards to forward.Owner")
	errNoKeyOf = errors.New("keyOf is nil; pass a function to forward.Owner that returns the key of a request")
)

const (
	outcomeHeader = "Kith-Outcome"
	// statusHungUp is what the access log and the metrics of outer middleware see if the client has left.
	// nginx uses the same number.
	statusHungUp = 499
	// warningPause is the least time between two warnings about middleware or arguments.
	warningPause = time.Minute
)

// fail writes an error reply that comes from this package, not from the handler. It returns outcome,
// which is NotDone or Unknown.
func fail(w http.ResponseWriter, status int, outcome duty.Outcome, id duty.ID, cause error) duty.Outcome {
	text := "outcome unknown"
	if outcome == duty.NotDone {
		text = "not done"
	}

	h := w.Header()
	h.Set(outcomeHeader, outcome.String())
	h.Set("Cache-Control", "no-store")
	if status == http.StatusServiceUnavailable {
		h.Set("Retry-After", "1")
	}
	http.Error(w, fmt.Sprintf("kith: forward to %v: %s (%s)", id, strings.TrimPrefix(cause.Error(), "kith: "), text), status)
	return outcome
}

// outcomeOf recognizes the replies that fail has written on another node.
func outcomeOf(h http.Header) duty.Outcome {
	switch h.Get(outcomeHeader) {
	case duty.NotDone.String():
		return duty.NotDone
	case duty.Unknown.String():
		return duty.Unknown
	}
	return duty.Answered
}

// abort breaks off a reply. It also panics, so that a cache or a compressor does not complete the
// reply. Like httputil.ReverseProxy, it does nothing outside of a server.
func (n *localNode) abort(c client) {
	if c.r.Context().Value(http.ServerContextKey) == nil {
		return
	}

	if !c.breakOff() && !c.hasLeft() && n.mayWarn() {
		n.host.Log.Warn("middleware hides the connection of a reply that was cut; if it also recovers panics, "+
			"the client takes the reply for whole; give its ResponseWriter an Unwrap method",
			"writer", fmt.Sprintf("%T", c.innermostWriter()))
	}
	panic(http.ErrAbortHandler)
}

func (n *localNode) mayWarn() bool {
	last := n.warned.Load()
	return (last == nil || time.Since(*last) >= warningPause) && n.warned.CompareAndSwap(last, new(time.Now()))
}
