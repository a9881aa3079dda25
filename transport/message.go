package transport

import (
	"context"
	"fmt"
	"strings"
	"unicode/utf8"
)

// Message is a request, a reply or a publication.
type Message struct {
	// Peer is the sender's name; empty if the sender is a client that is not a peer, even if another
	// node has routed its request. Handlers need not set it in replies.
	Peer string
	// Client is the name of the ZeroMQ client that has sent a request, as its key has proved it, even
	// if another node has routed the request. It is empty if the sender is a node, if the cluster has
	// no key, or if the routing node's release does not pass names on. So a check of rights must
	// refuse a request in which both Peer and Client are empty.
	Client string
	// Subject is the subject of the request or the topic of the publication. Handlers need not set it in replies.
	Subject string
	// Header may be nil. Do not modify the header of a message that you received.
	Header Header
	// Body belongs to the receiver, except that all subscriptions of a node share the body of a
	// publication. A caller may reuse its body as soon as the call has returned. A handler must not
	// modify the body of a reply after returning it. Only a handler with Concurrency(1) may reuse
	// that body, in its next call.
	Body []byte
}

// Handler answers requests. Calls run concurrently, up to the limit given to Handle. The context ends when the caller no
// longer waits (its deadline passed, it canceled, its connection broke), when this messenger closes, and when the handler
// returns. Errors reach the caller as a *RemoteError; Coded gives them a code. If an error matches kith.ErrUnknown, as
// the error of a call to another peer can, the caller's error matches it, too. A handler that has not run the request
// can return ErrNoHandler, also wrapped with the reason: then Messenger.Call asks the next node. A panic is recovered,
// logged with its stack and reported to the caller with the code "panic".
type Handler func(ctx context.Context, request Message) (reply Message, err error)

// Middleware wraps a handler, to log, trace, measure or authorize.
type Middleware func(next Handler) Handler

// Caller sends a request to a peer. It fails as Messenger.Request does.
type Caller func(ctx context.Context, peer string, request Message) (reply Message, err error)

// CallerMiddleware wraps a Caller. It need not call next. It may call next again only after an error
// whose outcome is NotDone. If it returns its own error after calling next, the outcome of that
// error still says that the request ran or may have run.
//
// It sees each attempt of [Messenger.Call]. If Call finds no node to ask, the peer is "", and next
// returns Call's error at once. It does not see the requests that a node routes for a ZeroMQ client.
type CallerMiddleware func(next Caller) Caller

// CallOption changes one call. Nil means no option.
type CallOption func(*callOptions)

type callOptions struct {
	header   Header
	failFast bool
	first    int
	to       []string

	idempotent bool
	nearest    bool
	leaderOf   string
}

// FailFast makes a call fail with ErrUnreachable at once if there is no connection to the
// peer. By default it waits for one. In a fleet, where connections open on demand, the call waits
// for one attempt to connect, unless the peer is known to be down. Call still waits briefly until
// the connected nodes have reported their handlers.
func FailFast() CallOption { return func(o *callOptions) { o.failFast = true } }

// WithHeader adds headers to the message. Do not modify h before the call returns.
func WithHeader(h Header) CallOption { return func(o *callOptions) { o.header = h } }

// First ends RequestAll after n replies without an error, and cancels the other requests.
func First(n int) CallOption { return func(o *callOptions) { o.first = n } }

// To makes RequestAll ask only these peers. A nil slice is ignored, so all peers are asked. With an
// empty slice that is not nil, no peer is asked.
func To(peers ...string) CallOption { return func(o *callOptions) { o.to = peers } }

// Idempotent makes Call ask the next node, even if the first node may have run the request without
// replying.
func Idempotent() CallOption { return func(o *callOptions) { o.idempotent = true } }

// Nearest makes Call prefer the node with the shortest round trip among the handlers of equal
// [Priority]. This node comes first. Other nodes within 1 ms + 10 % of the shortest round trip share
// the calls by load, and nodes without an estimate (see Config.RTT) come last. If the nearest node
// certainly did not run the request, the next nearest is asked. With [LeaderOf] it has no effect.
func Nearest() CallOption { return func(o *callOptions) { o.nearest = true } }

// LeaderOf makes Call ask the node that leads a group, see package group. While there is no leader,
// or the leader cannot be reached or does not handle the subject, the call tries again until its
// context ends. With FailFast it fails at once.
//
// The call usually takes one round trip and no majority: it goes to the leader that this node knows,
// which refuses it unless it still leads. Middleware sees such a refusal as an attempt that is not done.
// The call asks the cluster first if this node has not heard from Raft's leader for a second, if the
// member is a client's, or if the member is about to leave.
func LeaderOf(group string) CallOption { return func(o *callOptions) { o.leaderOf = group } }

// applyOptions allocates only if there are options.
func applyOptions(opts []CallOption) (o callOptions) {
	if len(opts) > 0 {
		all := new(callOptions)
		for _, opt := range opts {
			if opt != nil {
				opt(all)
			}
		}
		o = *all
	}
	return o
}

// checkSubject returns ErrSubject unless s is valid UTF-8 of at most MaxSubject bytes
// without control characters. Only prefixes may be empty.
func checkSubject(s string, mayBeEmpty bool) error {
	switch {
	case s == "" && !mayBeEmpty:
		return fmt.Errorf("%w: empty", ErrSubject)
	case len(s) > MaxSubject:
		return fmt.Errorf("%w: %d bytes exceed the limit of %d", ErrSubject, len(s), MaxSubject)
	case !utf8.ValidString(s):
		return fmt.Errorf("%w: not UTF-8", ErrSubject)
	case strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f }):
		return fmt.Errorf("%w: contains control characters", ErrSubject)
	}
	return nil
}
