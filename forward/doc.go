// Package forward lets any replica take any HTTP request, and runs it on the leader of a group or on
// the owner of a shard. That role is called the duty here.
//
//	admin := forward.Leader(node, leaders)
//	mux.Handle("/admin/", admin) // on every replica
//
//	r.Lead(leaders, 1, func(ctx context.Context) error { // or Group.Lead
//		return admin.Serve(ctx, router) // on the leader
//	})
//
// A request runs directly if this node has the duty. Otherwise it takes one hop over the node's
// streams, which costs two round trips. Bodies, server-sent events and WebSockets pass in bounded
// memory. docs/forwarding.md is the guide.
//
// # Outcomes
//
// A request runs at most once, and begins only while its node has the duty. It waits while no node
// admits it; see [MaxWait]. The package's own replies have the header Kith-Outcome:
//
//	503  not-done  no handler has seen the request
//	504  unknown   the node or its duty was lost while the request ran
//	500  unknown   the handler has panicked; the node logs the stack
//	508  not-done  a handler has passed its request to a [Handler] again
//	499  either    the client has left; this is for the log of outer middleware
//
// Routers and compressors write a 200 for a handler that has given up. So if a move or a loss ends the
// context before the reply begins, an empty or compressed 200 becomes 504. Only an [Endless] request can
// still answer with a compressed body, or flush an empty event stream. By default, that is a GET whose
// reply has the type text/event-stream.
//
// If the reply has begun before a failure, it is broken off, so that no client mistakes a partial
// reply for a complete one. That also works behind middleware that recovers panics, if its
// http.ResponseWriter has an Unwrap method.
//
// If requests find no leader or owner that serves them for 30 s, or for twice the session's TTL if that is
// longer, the node logs a warning each minute, and its status has the notice forward-unserved. That ends
// when a node serves, or a minute after the last request.
//
// # What a handler sees
//
// The method, URL, protocol, host, headers, trailers and client address are the same as in the
// original request. Its TLS state, path values and the values of its context are absent, also if it
// runs directly. So routing and authentication belong inside. The context has the values of the one
// that was passed to [Handler.Serve]. It ends when the client hangs up or the duty is lost.
//
// If outer middleware has read a form from the body, the handler gets its values. It does not get
// the files of a multipart form, or a form with more than 4 MiB of values: then a read of the body
// fails, and says why. If that middleware sets another body, the handler gets it.
//
// # Differences from a plain server
//
// Middleware is inside if you pass it to [Handler.Serve], and outside if it wraps the [Handler].
//
//   - To pass a result from outside to the handler, use a header that you always overwrite. Changes
//     of r.Form may be lost, so call ParseForm or FormValue in the handler, too.
//   - After a move or a loss has ended its context, a handler that returns without a reply, or with
//     an empty or compressed 200, gives status 504. Flush then begins only an endless event stream.
//   - A handler's panic does not reach recovery outside.
//   - A cut reply panics through outer middleware with http.ErrAbortHandler. If a wrapper of the
//     ResponseWriter lacks Unwrap, kith logs a warning, and a download whose client leaves can panic too.
//   - http.Server.Shutdown waits for [Endless] requests other than WebSockets, so give it a time-out.
//   - The server's time-outs also run while a request waits for the next leader or owner.
//
// A request that takes a hop has three more caveats:
//
//   - If its context ends before the reply begins, outer middleware sees status 499 or 504 instead of
//     the handler's reply. A cache must not store it. If the client leaves later, the reply is cut
//     unless the handler returns within 30 s.
//   - The error of a failed read of the body keeps its text, and matches the usual errors of the
//     standard library, but not your own error types. With HTTP/1, the handler then has 30 s to
//     answer a time-out, and 1 s for a broken connection.
//   - A body that is wrapped outside, as by http.MaxBytesHandler or otelhttp, costs a round trip for
//     each read of up to 32 KiB.
//
// # Design
//
// Each forwarded request has a stream of its own. The receiver admits it before any of it is read or
// sent, so an attempt that fails until then can be repeated. Then the stream carries the fields of the
// http.Request one way, and the calls of the http.ResponseWriter the other way. Only the server that
// the client is connected to reads and writes HTTP.
package forward
