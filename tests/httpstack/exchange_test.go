package httpstack

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/wait"
)

// patience is the timeout for everything that must happen eventually.
const patience = 30 * time.Second

// ending is what happens halfway through a request.
type ending string

const (
	completes    ending = "completes"
	clientLeaves ending = "client leaves"
	moves        ending = "moves"      // with a drain that is long enough
	drainEnds    ending = "drain ends" // a move with a drain that is too short
)

// observer is a point at which a request is observed.
type observer string

const (
	client      observer = "client"
	handler     observer = "handler"
	moved       observer = "context ended with ErrMoved"
	middleware  observer = "status in the middleware"
	panicked    observer = "panic in the middleware"
	nextRequest observer = "next request of the client"
)

var observers = []observer{client, handler, moved, middleware, panicked, nextRequest}

// observations has a text, or a regular expression for it, for each observer.
type observations map[observer]string

// exactly returns the regular expressions that match only these texts.
func (seen observations) exactly() observations {
	patterns := make(observations)
	for o, text := range seen {
		patterns[o] = `^\Q` + text + `\E$`
	}
	return patterns
}

// exchange is one run of a row. Its handler and its client share it.
type exchange struct {
	ctx     context.Context // of the client
	server  *httptest.Server
	ending  ending
	endless bool

	leave, move func()
	resumed     chan struct{} // closed when the second half may begin

	mu   sync.Mutex
	seen observations
}

// midway causes the ending. It reports whether the second half follows.
func (x *exchange) midway() bool {
	switch x.ending {
	case clientLeaves:
		x.leave()
		return false
	case moves, drainEnds:
		if x.move(); x.endless || x.ending == drainEnds {
			return false
		}
		time.Sleep(400 * time.Millisecond) // longer than a move lets an endless request write
	}

	close(x.resumed)
	return true
}

// secondHalf blocks until the second half may begin, or ctx ends.
func (x *exchange) secondHalf(ctx context.Context) error {
	select {
	case <-x.resumed:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// work stands for a slow query of a handler, during which the ending happens.
func (x *exchange) work(ctx context.Context) error {
	x.midway()
	return x.secondHalf(ctx)
}

func (x *exchange) report(o observer, values ...any) {
	text := line(values...)

	x.mu.Lock()
	defer x.mu.Unlock()

	x.seen[o] += text // a request that runs twice differs
}

// reportStatus reports what an access log would record. After the client has left, it matters only
// whether that blames the server.
func (x *exchange) reportStatus(status int) {
	if x.ending == clientLeaves && status < 500 {
		x.report(middleware, "no server error")
	} else {
		x.report(middleware, status)
	}
}

// collect waits until all observers have reported.
func (x *exchange) collect(t *testing.T) (seen observations) {
	complete := wait.Within(patience, func() bool {
		x.mu.Lock()
		defer x.mu.Unlock()

		seen = maps.Clone(x.seen)
		return len(seen) == len(observers)
	})
	if !complete {
		t.Errorf("the request has not ended for all observers: %q", seen)
	}
	return seen
}

func line(values ...any) string { return strings.TrimSpace(fmt.Sprintln(values...)) }

// kind names the kinds of errors that handlers tell apart.
func kind(err error) string {
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	switch {
	case err == nil:
		return "ok"
	case tooLarge:
		return "too large"
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "timeout"
	case errors.Is(err, io.ErrUnexpectedEOF):
		return "unexpected EOF"
	case errors.Is(err, io.EOF):
		return "EOF"
	case errors.Is(err, context.Canceled):
		return "canceled"
	}
	return "failed"
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
