package transport

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
)

// Request sends a request to the peer's handler and returns its reply. It waits for a
// connection, then for the reply, until ctx ends. The time left is sent along as the
// handler's deadline, and canceling ctx cancels the handler's context.
//
// A request runs at most once; it is never sent twice. Errors match one of ErrNoPeer, ErrUnreachable, ErrNoHandler,
// *RemoteError, ErrTimedOut, ErrPeerRestarted, ErrTooLarge, ErrOverloaded, ErrClosed, Config.Disabled, or the cause
// with which ctx was canceled. The outcome (kith.OutcomeOf) says whether the handler ran: NotDone, it did not and
// will not; Done, it ran and returned this error; Unknown, it may have run or may still be running.
func (m *Messenger) Request(ctx context.Context, peer, subject string, body []byte, opts ...CallOption) (Message, error) {
	o := applyOptions(opts)
	reply, err := m.request(ctx, peer, Message{Subject: subject, Header: o.header, Body: body}, sendOptions{failFast: o.failFast})
	return reply, requestError(peer, subject, err)
}

// requestError returns err as the error of a request. It builds the description of the request only
// if err is not nil.
func requestError(peer, subject string, err error) error {
	if err == nil {
		return nil
	}
	return outcome.With("request to "+peer, subject, err, outcome.NotDone)
}

// Request is Messenger.Request to this peer.
func (p *Peer) Request(ctx context.Context, subject string, body []byte, opts ...CallOption) (Message, error) {
	return p.m.Request(ctx, p.name, subject, body, opts...)
}

// sendOptions say how one request is sent. Middleware cannot change them.
type sendOptions struct {
	failFast bool
	leaderOf string // if not "", the peer must refuse the request unless it leads this group
}

// request sends a request through the middleware.
func (m *Messenger) request(ctx context.Context, peer string, request Message, o sendOptions) (Message, error) {
	if len(m.config.Callers) == 0 {
		return m.countFailure(m.roundTrip(ctx, peer, request, o))
	}

	return m.intercept(ctx, peer, request, func(ctx context.Context, peer string, request Message) (Message, error) {
		reply, err := m.countFailure(m.roundTrip(ctx, peer, request, o))
		return reply, requestError(peer, request.Subject, err)
	})
}

// countFailure returns the result of a request, and counts an error for the Peer of the reply.
func (m *Messenger) countFailure(reply Message, err error) (Message, error) {
	if err != nil && reply.Peer != "" {
		if p := m.findPeer(reply.Peer); p != nil {
			p.stats.failed.Add(1)
		}
	}
	return reply, err
}

// intercept passes a request through the middleware to send, whose errors have an outcome.
func (m *Messenger) intercept(ctx context.Context, peer string, request Message, send Caller) (Message, error) {
	if m.routedCall(ctx) != nil { // middleware could give a client's request the credentials of this node
		return send(ctx, peer, request)
	}

	// A middleware may return an error of its own after the handler has run.
	var sent atomic.Uint32 // the highest outcome of an attempt; Unknown during one
	next := func(ctx context.Context, peer string, request Message) (Message, error) {
		before := sent.Swap(uint32(outcome.Unknown))
		reply, err := send(ctx, peer, request)
		sent.Store(max(before, uint32(outcome.Of(err))))
		return reply, err
	}
	for _, wrap := range slices.Backward(m.config.Callers) {
		next = wrap(next)
	}

	reply, err := next(ctx, peer, request)
	if o := outcome.Outcome(sent.Load()); o != outcome.NotDone {
		err = outcome.AtLeast(err, o)
	}
	return reply, err
}

func (m *Messenger) roundTrip(ctx context.Context, peer string, request Message, o sendOptions) (reply Message, err error) {
	request.Header = withTrace(ctx, request.Header)
	if err := m.checkMessage(request); err != nil {
		return Message{}, err
	}
	begun := m.uptime()
	var a answer
	var conn *peerConn
	outgoing := request
	if routed := m.routedCall(ctx); routed != nil {
		outgoing = asRouted(request, routed.request.Client)
	}
	err = m.call(ctx, peer, o.failFast, func(c *peerConn) (sent bool, err error) {
		if o.leaderOf != "" && !c.remote.Abilities.has(checksLead) { // it has just restarted with another release
			return false, notDone(ErrUnreachable, "%s cannot check that it leads", peer)
		}
		conn = c
		a, sent = c.request(ctx, outgoing, o.leaderOf)
		return sent, a.err
	})
	if err != nil {
		return Message{Peer: peer}, err
	}
	conn.peer.stats.latency.add(m.uptime() - begun)
	return Message{Peer: peer, Subject: request.Subject, Header: a.header, Body: a.body}, nil
}

// checkMessage returns an error if this node exchanges no messages, or if the subject or the size of
// the message is invalid.
func (m *Messenger) checkMessage(msg Message) error {
	if err := m.checkEnabled(); err != nil {
		return err
	}
	if limit := m.config.Limits.Message; len(msg.Body) > limit {
		return notDone(ErrTooLarge, "%d bytes exceed the limit of %d", len(msg.Body), limit)
	}
	if msg.Subject == subjectRouted || msg.Subject == topicLost {
		return fmt.Errorf("%w: %s is reserved", ErrSubject, msg.Subject)
	}
	return checkSubject(msg.Subject, false)
}

// answer is the result of a request: a reply, or an error that has an outcome.
type answer struct {
	header Header
	body   []byte
	err    error
}

// deliver passes an answer to the caller, if the caller is still waiting.
func (c *peerConn) deliver(id uint64, a answer) {
	if ch, ok := c.pending.remove(id); ok {
		ch <- a // never blocks: the channel has a buffer
	}
}

// request sends a request and waits for the answer, or for the end of ctx. See sendOptions for leaderOf.
func (c *peerConn) request(ctx context.Context, request Message, leaderOf string) (a answer, sent bool) {
	left, err := timeLeft(ctx)
	if err != nil {
		return answer{err: err}, false
	}
	// The channels are reused. Measured gain: 20 % more requests per second with 512 callers.
	id, ch := c.m.lastID.Add(1), c.m.answers.Get().(chan answer)
	defer c.m.answers.Put(ch) // by then the channel is empty, and no answer can arrive
	if err := c.pending.add(id, ch, c.m.config.Limits.InFlight); err != nil {
		return answer{err: notSent(err)}, false
	}
	p := packet{kind: kindRequest, id: id, value: left, subject: request.Subject, header: request.Header, body: request.Body}
	p.leaderOf = leaderOf
	if err := c.send(p); err != nil {
		if _, ok := c.pending.remove(id); !ok {
			<-ch // the connection has closed meanwhile, and sends an answer on ch
		}
		return answer{err: notSent(err)}, false
	}
	select {
	case a = <-ch:
	case <-c.m.doneOf(ctx):
		<-ctx.Done() // at most a moment later
		if _, ok := c.pending.remove(id); ok {
			// If this packet is lost, the handler still has the deadline.
			_ = c.send(packet{kind: kindCancel, id: id})
			return answer{err: canceled(ctx, outcome.Unknown)}, true
		}
		a = <-ch
	}
	a.err = withOutcome(a.err, outcome.Unknown)
	return a, true
}

// timeLeft returns the milliseconds until ctx ends, 0 if it has no deadline.
func timeLeft(ctx context.Context) (uint32, error) {
	if ctx.Err() != nil {
		return 0, canceled(ctx, outcome.NotDone)
	}
	deadline, ok := ctx.Deadline()
	if !ok {
		return 0, nil
	}
	left := (time.Until(deadline) + time.Millisecond - 1) / time.Millisecond
	return uint32(min(max(left, 1), math.MaxUint32)), nil
}

// notSent returns the error of a call for which nothing was sent. If the connection has ended, for
// whatever reason, the error is ErrUnreachable, so that the caller may use the next connection.
func notSent(err error) error {
	switch {
	case errors.Is(err, ErrFull):
		return notDone(ErrOverloaded, "the connection's send queue is full")
	case errors.Is(err, ErrPeerRestarted):
		return withOutcome(ErrUnreachable, outcome.NotDone)
	case errors.Is(err, ErrUnreachable):
		return withOutcome(err, outcome.NotDone)
	}
	return err
}

// Send passes a message to the peer's handler and expects no reply. It waits for a connection until ctx ends. It
// returns nil when a live connection has accepted the message: whether it arrives and finds a handler is not
// reported. Send has the same errors as Request. After an error, nothing was sent.
//
// A peer that has called Drain counts as down, so Send waits until that peer has restarted. If this
// node is draining too, Send to such a peer fails at once. A new connection needs one round trip to
// show whether the peer drains. Send waits for the end of that round trip, even with FailFast.
func (m *Messenger) Send(ctx context.Context, peer, subject string, body []byte, opts ...CallOption) error {
	o := applyOptions(opts)
	msg := Message{Subject: subject, Header: withTrace(ctx, o.header), Body: body}
	err := m.checkMessage(msg)
	if err == nil {
		err = m.call(ctx, peer, o.failFast, func(c *peerConn) (final bool, err error) {
			return c.sendOneWay(ctx, msg)
		})
	}
	return outcome.With("send to "+peer, subject, err, outcome.NotDone)
}

// sendOneWay sends a message from Send, unless the peer drains. See Messenger.call for final.
func (c *peerConn) sendOneWay(ctx context.Context, msg Message) (final bool, err error) {
	// Drain does not wait for the messages of a connection that opens after Drain has begun. The
	// peer announces the drain as soon as it accepts such a connection, so the announcement arrives
	// within the first round trip.
	if !isClosed(c.firstRoundTrip) {
		select {
		case <-c.firstRoundTrip:
		case <-c.closed:
			return false, notSent(ErrUnreachable)
		case <-ctx.Done():
			return true, notDone(fmt.Errorf("%w: %w", ErrUnreachable, context.Cause(ctx)), "%s has not answered yet", c.remote.Name)
		}
	}

	if !c.gate.enter() {
		return c.m.drain.begun.Load(), notDone(ErrUnreachable, "%s is stopping", c.remote.Name)
	}
	defer c.gate.leave()
	err = c.send(packet{kind: kindSend, subject: msg.Subject, header: msg.Header, body: msg.Body})
	c.unflushed.note(c.m)
	return false, notSent(err)
}

// Send is Messenger.Send to this peer.
func (p *Peer) Send(ctx context.Context, subject string, body []byte, opts ...CallOption) error {
	return p.m.Send(ctx, p.name, subject, body, opts...)
}
