package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/net/httpstream"
)

// HandleOption changes how a handler is called. Nil means no option.
type HandleOption func(*handleOptions)

type handleOptions struct {
	concurrency, queue, priority int
	inOrder                      bool

	timeLimit, cacheFor time.Duration

	shards *Shards // nil unless the requests are calls by key
}

const (
	defaultConcurrency = 256
	defaultQueue       = 16 << 10
	defaultPriority    = 50
)

// Concurrency limits how many calls of the handler run at the same time. The default is 256.
// With 1, calls run in their order of arrival.
func Concurrency(n int) HandleOption { return func(o *handleOptions) { o.concurrency = n } }

// Queue limits how many requests wait while Concurrency is reached; further ones fail with
// ErrOverloaded. The default is 16,384. Streams are never queued.
//
// If the queue is so long that callers keep giving up while their calls run, the handler skips
// requests that are about to time out, and runs newer ones first. With Concurrency(1), skipped
// requests never run: they time out, or fail with ErrOverloaded. A request never overtakes a
// message from Send. See also InOrder.
func Queue(n int) HandleOption { return func(o *handleOptions) { o.queue = n } }

// InOrder makes the handler run waiting requests strictly in order, even those that are about to
// time out. Under overload, the handler may then work only for callers that are about to give up.
// Each shard has its own order.
func InOrder() HandleOption { return func(o *handleOptions) { o.inOrder = true } }

// Priority determines which handler Messenger.Call chooses. The lowest value wins. The default is
// 50.
func Priority(n int) HandleOption { return func(o *handleOptions) { o.priority = n } }

// TimeLimit ends the context of each call of the handler after d. The caller gets a *RemoteError with the code
// "timeout" if the handler then returns an error. By default only the caller's context limits it.
func TimeLimit(d time.Duration) HandleOption { return func(o *handleOptions) { o.timeLimit = d } }

// CacheFor keeps each reply for ttl, and returns it to later requests that have the same body. If such
// a request arrives while the handler runs, it waits for that call's reply or error. Errors are not
// kept. At most 16 MiB of replies are kept for each handler. CacheFor has no effect on streams.
//
// The senders and headers of requests are ignored, so the reply must not depend on them. Check a
// caller's rights in Config.Handlers, which run before the cache.
func CacheFor(ttl time.Duration) HandleOption { return func(o *handleOptions) { o.cacheFor = ttl } }

// Handle registers the handler of a subject, for requests and for messages from Send. It returns ErrSubject,
// ErrHandled or ErrClosed. Subjects that begin with "kith." are reserved.
func (m *Messenger) Handle(subject string, h Handler, opts ...HandleOption) error {
	if h == nil {
		return errors.New("kith: nil handler")
	}
	s := newService(m, subject, h, nil, opts)

	showKey := s.shards != nil && (len(m.config.Handlers) > 0 || s.cacheFor > 0)
	if showKey {
		s.handler = hideKey(s.handler)
	}
	if s.timeLimit > 0 {
		s.handler = limitTime(s.timeLimit, s.handler)
	}
	if s.cacheFor > 0 {
		cache := newReplyCache(s.cacheFor, s.handler)
		cache.byKey, s.handler = s.shards != nil, cache.handle
	}
	for _, wrap := range slices.Backward(m.config.Handlers) {
		s.handler = wrap(s.handler)
	}

	if s.shards != nil {
		s.handler = s.shards.admit(s.handler, showKey)
	} else if m.config.Outermost != nil {
		s.handler = m.config.Outermost(s.handler)
	}
	return m.services.add(s)
}

// limitTime ends the handler's context after d.
func limitTime(d time.Duration, h Handler) Handler {
	return func(parent context.Context, r Message) (Message, error) {
		ctx, cancel := context.WithTimeout(parent, d)
		defer cancel()
		reply, err := h(ctx, r)
		if err != nil && ctx.Err() != nil && parent.Err() == nil {
			err = Coded(codeTimeout, fmt.Errorf("the time limit of %v has passed: %w", d, err))
		}
		return reply, err
	}
}

// Unhandle removes the handler of a subject, whether it serves requests or streams. Running
// calls continue; queued and later ones fail with ErrNoHandler.
func (m *Messenger) Unhandle(subject string) {
	m.services.mu.Lock()
	s := m.services.bySubject[subject]
	delete(m.services.bySubject, subject)
	m.services.changedLocked(subject)
	m.services.mu.Unlock()
	if s != nil {
		s.close(statusNoHandler, refuseAll)
	}
}

// services are the handlers of this node.
type services struct {
	mu        sync.RWMutex
	closed    bool
	bySubject map[string]*service
	revision  uint64        // counts the changes of bySubject and closed
	changed   chan struct{} // closed and replaced when revision changes
	log       fifo[string]  // the subject of each of the latest revisions
	early     earlyMessages
}

func (s *services) add(v *service) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := cmp.Or(v.m.checkEnabled(), checkSubject(v.subject, false))
	switch {
	case err != nil:
	case v.isBuiltin() && (v.stream == nil || v.subject != httpstream.Subject):
		err = fmt.Errorf("%w: the prefix kith. is reserved", ErrSubject)
	case v.concurrency < 1 || v.queue < 0:
		err = fmt.Errorf("kith: invalid concurrency %d or queue %d", v.concurrency, v.queue)
	case v.shards != nil && (v.shards.Index == nil || v.shards.Admit == nil):
		err = errors.New("kith: ForShards needs Index and Admit")
	case s.closed:
		err = ErrClosed
	case s.bySubject[v.subject] != nil:
		err = ErrHandled
	default:
		s.bySubject[v.subject] = v
		s.changedLocked(v.subject)
		s.early.deliver(v)
		return nil
	}
	return fmt.Errorf("handle %.100q: %w", v.subject, err)
}

func (s *services) find(subject []byte) *service {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.bySubject[string(subject)]
}

// all returns the services, sorted by subject.
func (s *services) all() []*service {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.SortedFunc(maps.Values(s.bySubject), func(a, b *service) int { return cmp.Compare(a.subject, b.subject) })
}

// close refuses calls because the messenger stops.
func (s *services) close(which refused) {
	s.mu.Lock()
	s.closed = true
	s.notifyLocked()
	s.mu.Unlock()
	for _, v := range s.all() {
		v.close(statusClosing, which)
	}
}

// service is one registered handler with its limits and its queue.
type service struct {
	m       *Messenger
	subject string
	handler Handler       // for requests, or
	stream  StreamHandler // for streams
	handleOptions

	executing       atomic.Int64 // this field and those on the next two lines are for SubjectStats
	failed, refused atomic.Uint64
	latency         histogram

	mu      sync.Mutex
	refuses refused
	refusal status // the answer to the refused calls
	calls   scheduler
	late    int // how many of the calls are late; see call.late
}

func newService(m *Messenger, subject string, h Handler, stream StreamHandler, opts []HandleOption) *service {
	s := &service{m: m, subject: subject, handler: h, stream: stream,
		concurrency: defaultConcurrency, queue: defaultQueue, priority: defaultPriority}
	for _, opt := range opts {
		if opt != nil {
			opt(&s.handleOptions)
		}
	}

	lanes := 1
	if s.shards != nil {
		lanes = max(s.shards.Count, 1)
	}
	s.calls = scheduler{concurrency: s.concurrency, queue: s.queue, inOrder: s.inOrder, lanes: make([]lane, lanes)}
	return s
}

func (s *service) isBuiltin() bool { return isBuiltinSubject(s.subject) }

func isBuiltinSubject(subject string) bool { return strings.HasPrefix(subject, "kith.") }

// start runs a call now, queues it, or refuses it.
func (s *service) start(c *call) {
	c.lane = &s.calls.lanes[0]
	if s.shards != nil {
		c.lane = &s.calls.lanes[s.shards.Index(c.request.Body)%len(s.calls.lanes)]
	}

	var ended []*call
	s.mu.Lock()
	if !s.calls.mayWait(c.lane) {
		ended = s.removeLocked(func(c *call) bool { return c.Err() != nil })
	}
	c.late = s.m.drain.lingers.Load()
	var refusal status
	var reason string
	switch {
	case s.refuses >= refuseNew, s.refuses == refuseRequests && !c.isOneWay():
		refusal = s.refusal
	case s.calls.begin(c):
		s.m.workers.run(c)
	case c.stream != nil:
		refusal, reason = statusOverloaded, fmt.Sprintf("too many streams for this handler (its Concurrency is %d)", s.concurrency)
	case !s.calls.enqueue(c):
		refusal = statusOverloaded
	}
	if c.late && refusal == 0 {
		s.late++
	}
	s.mu.Unlock()

	if refusal != 0 {
		c.refuse(refusal, reason)
	}
	for _, c := range ended {
		c.refuse(statusExpired, "the caller has gone")
	}
}

// work runs a call, then the queued ones.
func (s *service) work(c *call) {
	defer func() {
		if c != nil { // the handler called runtime.Goexit, as testing.T.FailNow does
			if c = s.next(c); c != nil {
				s.m.workers.run(c)
			}
		}
	}()
	for c != nil {
		c.run()
		c = s.next(c)
	}
}

// next records that a call has finished, and returns the next queued call to run, or nil.
func (s *service) next(finished *call) *call {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.calls.finish(finished)
	if finished.late {
		s.late--
	}

	c := s.calls.next()
	for more := s.calls.next(); more != nil; more = s.calls.next() { // the finished call may also have unblocked its shard's lane
		s.m.workers.run(more)
	}
	return c
}

// unfinished counts the calls that run or wait. If late is true, it counts only late calls (see
// call.late), and otherwise only the others.
func (s *service) unfinished(late bool) int {
	s.mu.Lock()
	defer s.mu.Unlock()

	if late {
		return s.late
	}
	return s.calls.running + s.calls.waiting - s.late
}

// refused says which calls a service refuses. Each value also refuses the calls of the lower values.
// One-way messages are refused last, because their senders do not learn of a refusal.
type refused uint8

const (
	refuseRequests refused = 1 + iota // streams and requests, new or queued
	refuseNew                         // also new one-way messages
	refuseAll                         // also queued one-way messages
)

// close refuses calls with the given status.
func (s *service) close(refusal status, which refused) {
	s.mu.Lock()
	s.refusal, s.refuses = refusal, max(s.refuses, which)
	waiting := s.removeLocked(func(c *call) bool { return which == refuseAll || !c.isOneWay() })
	s.mu.Unlock()

	for _, c := range waiting {
		c.refuse(refusal, "")
	}
}

// removeLocked takes the waiting calls that match out of the queue, and returns them.
func (s *service) removeLocked(match func(*call) bool) []*call {
	removed := s.calls.remove(match)
	for _, c := range removed {
		if c.late {
			s.late--
		}
	}
	return removed
}

func (s *service) summary() SubjectStats {
	out := SubjectStats{
		Subject: s.subject, Stream: s.stream != nil, Priority: s.priority, Running: int(s.executing.Load()),
		Failed: s.failed.Load(), Refused: s.refused.Load(),
	}
	out.Handled, out.Latency = s.latency.summary()
	s.mu.Lock()
	defer s.mu.Unlock()
	out.Waiting = s.calls.waiting
	return out
}

// withTrace adds the trace context of the request that ctx belongs to, unless the header already has
// a trace context.
func withTrace(ctx context.Context, h Header) Header {
	c, _ := ctx.Value(callKey{}).(*call)
	if c == nil || c.request.Header[Traceparent] == "" || h[Traceparent] != "" {
		return h
	}
	out := Header{}
	maps.Copy(out, h)
	for _, name := range []string{Traceparent, Tracestate} {
		if value := c.request.Header[name]; value != "" {
			out[name] = value
		}
	}
	return out
}
