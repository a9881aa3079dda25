package forward

import (
	"net/http"
	"time"
)

// Option is an option of [Leader] and [Owner]. A nil Option has no effect.
type Option func(*Handler)

// MaxWait sets how long a request waits for a node to admit it, before it gets status 503. It does not
// limit the handler.
//
// The default is twice kith.DefaultSessionTTL, which outlasts a takeover. The default, but not a
// value that you set, is extended for as long as the leader or owner answers that it is draining.
// It is not extended beyond half of the http.Server's WriteTimeout or, for a request with a body,
// its ReadTimeout.
func MaxWait(d time.Duration) Option { return func(h *Handler) { h.maxWait, h.fixedWait = d, true } }

// MaxForwarded limits the requests from other nodes that the Handler runs at a time: n requests
// that are [Endless] or ask for an upgrade or an event stream, and n other requests. Further
// requests get status 503. The default is 32,768.
//
// Each request buffers up to 32 KiB on both nodes. Fast transfers share another 64 MiB on each
// node.
func MaxForwarded(n int) Option { return func(h *Handler) { h.maxForwarded = n } }

// Endless says which requests do not end by themselves, such as WebSockets, subscriptions, long polls
// and gRPC streams. Their contexts end with [ErrMoved] when an orderly move begins, so that they do not
// delay it. If the handler then returns without a reply, or with an empty 200, the client gets status
// 504. So does a compressed 200 below 128 bytes, unless it is gzip. A reply that has begun ends normally,
// as does an event stream that the handler flushes. All other requests get time to finish; see [Handler.Serve].
//
// Without the option, or with a nil function, a request is endless once its handler has begun an event
// stream in reply to a GET, or has hijacked the connection. Such a socket may have work in progress, so a
// move first only ends its reads; see [Handler.Serve]. The function replaces both rules, so include the
// WebSockets whose work may be canceled.
//
// The function runs concurrently, on the node that takes a request and on the one that serves it. It
// sees neither path values nor the values of outer middleware, and must not read the body.
func Endless(isEndless func(*http.Request) bool) Option {
	return func(h *Handler) { h.isEndless = isEndless }
}
