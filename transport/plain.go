package transport

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
)

// A plain request comes from a stock ZeroMQ socket, and any node of the cluster may handle it; see
// docs/reference/wire.md. Its answer is exactly one packet: a kindReply whose subject is the status.
//
// If Call would choose this node, the handler gets the request directly, like a binary request. All
// other requests go to the router, a service that makes the call for the client.

const (
	// routerName is the name of the router's service. It is not registered as a subject, so clients
	// cannot address the router.
	routerName = "plain requests"
	// maxRouted limits the requests that the router has in progress. See also maxStarted.
	maxRouted = 16 << 10
	// plainTimeout is the time limit of a request without the option timeout. It counts from the
	// request's start, so a client that reads slowly loses no request to it.
	plainTimeout = 10 * time.Second

	// subjectRouted marks a request that a node makes for a client. Without this mark, the receiver
	// would mistake the routing node for the sender. The headers have the real subject, and the name
	// of the client.
	subjectRouted              = "kith.routed"
	routedHeader, clientHeader = "subject", "client"

	plainOK = "ok"
)

// target is the receiver of a request, as an option of a plain request names it. The zero value means any node.
type target struct {
	kind targetKind
	name string
}

type targetKind uint8

const (
	toAny targetKind = iota
	toNode
	toLeader
	toShard
)

// cutTarget removes the only header of a plain request, and returns it.
func (h *head) cutTarget() (t target) {
	for option, name := range h.eachHeader {
		switch {
		case len(name) == 0:
		case string(option) == "node":
			t = target{toNode, string(name)}
		case string(option) == leaderHeader:
			t = target{toLeader, string(name)}
		case string(option) == "shard":
			t = target{toShard, string(name)}
		}
	}
	h.headers = nil
	return t
}

// startPlain passes a plain request to s, the service of its subject, or to the router. s may be nil.
func (c *call) startPlain(s *service) error {
	if c.deadline.IsZero() {
		c.deadline = time.Now().Add(plainTimeout)
	}
	if s == nil || s.handler == nil || !c.isFor(s) {
		c.toRouter()
		return nil
	}

	defer c.conn.expireAt(c.deadline) // deferred, so that the timer can find the request
	return c.admit(s)
}

// isFor reports whether the router would first ask this node's service for a plain request. It does
// not block.
func (c *call) isFor(own *service) bool {
	if c.target.kind == toLeader {
		return c.conn.seemsToLead(c.target.name)
	}
	return c.target.kind == toAny && c.conn.m.prefersOwn(own)
}

// toRouter passes a plain request to the router, or refuses it. It does not block.
func (c *call) toRouter() {
	if c.isTooSlow() {
		c.dismiss(statusClosing, "")
		c.settle()
		return
	}
	_ = c.admit(c.conn.m.router) // after an error, the connection has ended
	c.conn.expireAt(c.deadline)
}

// answerPlain answers a plain request with an error. It does not block.
func (c *peerConn) answerPlain(r *call, err error) {
	status, text := plainError(outcome.With("call", r.request.Subject, err, outcome.Unknown))
	c.sendFromReceiver(packet{kind: kindReply, id: r.id, subject: status, body: text})
	c.unflushed.note(c.m)
}

// prefersOwn reports whether Call would ask this node's service at once. It does not block.
func (m *Messenger) prefersOwn(own *service) bool {
	var space [8]candidate
	s := search{m: m, subject: own.subject}
	all, found := s.appendCandidates(space[:0], own)
	return len(all) > 0 && !found.early && withLowestPriority(all)[0].load == ownLoad
}

// takePlain handles the answer to a plain request. If p is a reply, takePlain converts it to the plain
// form and returns true, and the caller must send it. If p is an error, takePlain sends the error, or
// lets the router ask another node. It does nothing if the request has been answered already.
func (c *call) takePlain(p *packet) bool {
	if c.answered.Swap(true) {
		return false
	}
	if p.kind == kindReply {
		p.subject, p.header = cmp.Or(p.subject, plainOK), nil
		return true
	}

	err := decodeError(head{value: p.value, subject: []byte(p.subject)}, p.body)
	if c.service != c.conn.m.router && (callOptions{}).mayRetry(err) {
		again := &call{conn: c.conn, id: c.id, request: c.request, size: c.size, plain: true, target: c.target}
		again.parent, again.deadline = c.parent, c.deadline
		again.charge.Store(c.charge.Swap(0))
		again.toRouter()
	} else {
		c.conn.answerPlain(c, err)
	}
	return false
}

// route is the handler of the router. The subject of its reply is the status.
func (m *Messenger) route(ctx context.Context, r Message) (reply Message, err error) {
	switch to := m.routedCall(ctx).target; {
	case !m.awaitRoutes(ctx):
		err = notDone(ErrUnreachable, "%s is starting", m.self.Name)
	case to.kind == toNode:
		reply, err = m.Request(ctx, to.name, r.Subject, r.Body)
	case to.kind != toShard:
		reply, err = m.Call(ctx, r.Subject, r.Body, LeaderOf(to.name))
	case m.config.Shard != nil:
		reply, err = m.config.Shard(ctx, to.name, r.Subject, r.Body)
	default:
		err = outcome.With("call shard", to.name, errors.ErrUnsupported, outcome.NotDone)
	}

	if reply.Subject = plainOK; err != nil {
		reply.Subject, reply.Body = plainError(err)
	}
	return reply, nil
}

// awaitRoutes waits until a starting node knows its peers. It returns false if ctx ends first.
func (m *Messenger) awaitRoutes(ctx context.Context) bool {
	return m.config.SetUp == nil || m.poll(ctx, m.hasRoutes.Load)
}

// routedCall returns the client's request for which the router makes a call with ctx, or nil.
func (m *Messenger) routedCall(ctx context.Context) *call {
	if c, _ := ctx.Value(callKey{}).(*call); c != nil && c.service == m.router {
		return c
	}
	return nil
}

// doneOf returns a channel that is closed when ctx ends. For the router's own context it needs no
// timer, because the client's connection has one for all requests; see expiry.
func (m *Messenger) doneOf(ctx context.Context) <-chan struct{} {
	if c, ok := ctx.(*call); ok && c.service == m.router {
		return c.doneWithoutTimer()
	}
	return ctx.Done()
}

// asRouted returns r in the form in which the router sends it for a client.
func asRouted(r Message, client string) Message {
	header := Header{routedHeader: r.Subject}
	if client != "" {
		header[clientHeader] = client
	}
	return Message{Subject: subjectRouted, Header: header, Body: r.Body}
}

// plainCodes are the codes of kith's own errors, as in the HTTP API. The first match applies.
var plainCodes = []struct {
	err  error
	code string
}{
	{ErrNoPeer, "no such peer"},
	{ErrNoHandler, "no handler"},
	{ErrUnreachable, "unreachable"},
	{ErrPeerRestarted, "unreachable"},
	{ErrClosed, "unreachable"},
	{ErrTimedOut, "timed out"},
	{context.DeadlineExceeded, "timed out"},
	{ErrOverloaded, "overloaded"},
	{ErrTooLarge, "too large"},
	{ErrSubject, "invalid"},
	{outcome.ErrInvalid, "invalid"},
}

// plainError returns the status and the body that report an error, such as "not done: no handler".
func plainError(err error) (status string, text []byte) {
	code, message := CodeOf(err), err.Error()
	if remote, ok := errors.AsType[*RemoteError](err); ok {
		message = remote.Text
	}
	for _, known := range plainCodes {
		if code == "" && errors.Is(err, known.err) {
			code = known.code
		}
	}
	return outcome.Of(err).String() + ": " + cmp.Or(code, codeError), truncate(message)
}
