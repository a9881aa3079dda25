package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/api/origin"
	"github.com/kith-go/kith/internal/base/leasectx"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/transport"
)

// Kinds of [ShardEvent].
const (
	// ShardReady: the session is a worker. A reply to this event makes the worker hand all shards
	// over.
	ShardReady = "ready"
	// ShardOwn: the worker owns the shard. A reply to this event releases it.
	ShardOwn = "own"
	// ShardDrain: the worker should finish its work on the shard, and release it.
	ShardDrain = "drain"
	// ShardStop: the worker must stop its work on the shard at once, and release it.
	ShardStop = "stop"
	// ShardCall: a call by key that needs a reply.
	ShardCall = "call"
	// ShardCancel: a call needs no reply any more.
	ShardCancel = "cancel"
)

// ShardEvent is one event of the stream of GET /serve-shards/{name}. The name of the server-sent
// event is the Kind.
type ShardEvent struct {
	// Kind is [ShardReady], [ShardOwn], [ShardDrain], [ShardStop], [ShardCall] or [ShardCancel].
	Kind string `json:"kind"`
	// ID identifies the worker, the ownership or the call in the reply.
	ID string `json:"id"`
	// Index is the number of the shard, and Token the fencing token of its owner. Both are 0 in
	// [ShardReady].
	Index int    `json:"index"`
	Token uint64 `json:"token"`
	// LoadedID is set in [ShardOwn] for a worker that reports loads. A reply with this ID says that
	// the shard has loaded.
	LoadedID string `json:"loaded_id,omitempty"`
	// Cause says why the worker must stop its work.
	Cause string `json:"cause,omitempty"`
	// Key is the key of a call, and Peer the calling node. Header and Body come from the request.
	Key    string           `json:"key,omitempty"`
	Peer   string           `json:"peer,omitempty"`
	Client string           `json:"client,omitempty"` // the calling ZeroMQ client; see transport.Message
	Header transport.Header `json:"header,omitempty"`
	Body   *Value           `json:"body,omitempty"`
	// RequestID is set in a call of shard.Do, which only a worker with [ShardOptions].Machines
	// receives. Age is the time since an earlier attempt that may have taken effect, 0 if there was
	// none.
	RequestID string `json:"request_id,omitempty"`
	Age       Millis `json:"age_ms,omitzero"`
	// Origin is set in [ShardCall]. If the handler calls other shards, it must send this value in
	// the header "shard-origin", so that those shards answer even while they drain. This package
	// does so automatically for calls that use the handler's context.
	Origin int64 `json:"origin,omitempty"`
}

// ShardOptions are the options of [Client.RunShards]. For each, 0 is the default.
type ShardOptions struct {
	// Session configures the session that holds the shards. Its ID must not be in use.
	Session SessionOptions
	// Weight and DrainTimeout are the options of package shard with these names.
	Weight       int
	DrainTimeout time.Duration
	// MaxShards and MinWorkers are also options of package shard.
	MaxShards, MinWorkers int
	// ReportsLoaded says that the function calls [Shard.Loaded], and makes calls wait until then.
	// Otherwise a shard counts as loaded at once, so kith can neither limit loads nor detect a load
	// that hangs.
	ReportsLoaded bool
	// LoadTimeout and MaxLoads are the options of package shard. Each implies ReportsLoaded.
	LoadTimeout time.Duration
	MaxLoads    int
	// Handler answers the calls by key for a shard whose function runs, each on a goroutine of its
	// own. The subject of a request is its key. Without a handler, such calls fail. Without
	// ReportsLoaded, a call can arrive before the function has loaded the shard's state. Calls whose
	// key is not UTF-8 fail.
	Handler func(ctx context.Context, s *Shard, request transport.Message) (transport.Message, error)
	// Machines says that the function calls shard.Machine.Serve, which then answers all calls in
	// place of Handler. The shard counts as loading until Serve is called.
	Machines bool
	// Ready, if not nil, is called with the session before the worker gets any shard.
	Ready func(*Session)
}

func (o ShardOptions) query(count int) url.Values {
	query := url.Values{
		"count": {strconv.Itoa(count)},
		"calls": {strconv.FormatBool(o.Handler != nil)},
	}
	if o.Machines {
		query.Set("machines", "true")
	}
	if o.Weight != 0 {
		query.Set("weight", strconv.Itoa(o.Weight))
	}
	if o.DrainTimeout != 0 {
		query.Set("drain", o.DrainTimeout.String())
	}
	if o.LoadTimeout != 0 {
		query.Set("load", o.LoadTimeout.String())
	}
	if o.ReportsLoaded {
		query.Set("loads", "true")
	}
	if o.MaxLoads != 0 {
		query.Set("max-loads", strconv.Itoa(o.MaxLoads))
	}
	if o.MaxShards != 0 {
		query.Set("max-shards", strconv.Itoa(o.MaxShards))
	}
	if o.MinWorkers != 0 {
		query.Set("min-workers", strconv.Itoa(o.MinWorkers))
	}
	return query
}

// Shard is a shard that [Client.RunShards] owns. It is safe for concurrent use.
type Shard struct {
	set   string
	index int
	token uint64

	count   int     // of the set
	client  *Client // of the session
	worker  *shardWorker
	journal journal.Guard

	ctx      context.Context
	cancel   context.CancelCauseFunc
	draining context.Context // a child of ctx
	drain    context.CancelFunc
	loaded   func() // nil unless the worker reports loads
	isLoaded atomic.Bool

	mu       sync.Mutex // guards finished, and calls of calls.Add
	finished bool       // no more calls are started
	calls    sync.WaitGroup
}

// Index returns the number of the shard, from 0 to count-1.
func (s *Shard) Index() int { return s.index }

// Token returns the fencing token. It is higher than the token of every earlier owner of this shard.
func (s *Shard) Token() uint64 { return s.token }

// Fence implements [kv.Holder], for [Client.IfHeld] and [kv.IfHeld]. The fence holds until the
// function has returned or the session has ended, so it suits a last write after Draining.
func (s *Shard) Fence() (kind, name string, token, first uint64) {
	if s == nil || s.token == 0 {
		return "", "", 0, 0
	}
	return queue.ShardFence(s.set, s.index, s.token).Fence()
}

// Draining returns a channel that is closed when the function should finish and return, and also
// when its context ends.
func (s *Shard) Draining() <-chan struct{} { return s.draining.Done() }

// Loaded reports that the function has loaded the shard's state, so that calls can begin. It does
// not block. It has no effect without [ShardOptions].ReportsLoaded, or a second time.
func (s *Shard) Loaded() {
	s.isLoaded.Store(true)
	if s.loaded != nil {
		s.loaded()
	}
}

// DrainContext returns a context that ends when Draining is closed.
func (s *Shard) DrainContext() context.Context { return s.draining }

// beginCall reports whether a call may run. If so, the caller must call s.calls.Done.
func (s *Shard) beginCall() bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	if !s.finished {
		s.calls.Add(1)
	}
	return !s.finished
}

// finish ends the contexts of the shard and its calls, and waits for the calls.
func (s *Shard) finish() {
	s.mu.Lock()
	s.finished = true
	s.mu.Unlock()

	s.cancel(ErrReleased)
	s.calls.Wait()
	s.journal.Close()
}

// maxReleases is how many shards or slots are released at a time. Each release needs a connection,
// and thousands of new ones would delay the renewals of the session.
const maxReleases = 16

// closeShardsTimeout bounds the attempt to end the session of a worker.
const closeShardsTimeout = 5 * time.Second

// RunShards makes this program a worker of a set of shards, like shard.Set.Run, with a session of
// its own. It calls fn, each time in a goroutine of its own, for every shard that it gets. A panic
// ends the program.
//
// fn should return when [Shard.Draining] is closed. Its context ends when the session or the agent
// is lost, or when draining takes too long. The next owner starts only after fn has returned or the
// session has ended, even if the agent is killed. If fn returns nil before the shard drains, the
// worker keeps the shard. After an error the shard goes to its successor, and may come back after a
// pause.
//
// When ctx ends, RunShards hands all shards over and returns nil. Otherwise it returns why the
// worker has ended, such as shard.ErrCount, [ErrSessionEnded], [ErrStale] or an
// [*UnreachableError]. It does not rejoin automatically. If you call it again, it uses the next
// agent. In any case it returns when no call of fn is running, and ends the session.
func (c *Client) RunShards(ctx context.Context, name string, count int, fn func(context.Context, *Shard) error, o ShardOptions) error {
	session, err := c.Session(ctx, o.Session)
	if err != nil {
		return err
	}

	w := &shardWorker{
		name:     name,
		count:    count,
		fn:       fn,
		options:  o,
		session:  session,
		releases: make(chan struct{}, maxReleases),
		shards:   make(map[uint64]*Shard),
	}
	err = w.run(ctx, count)

	// If the agent has refused the worker, another worker may be running in the same session.
	shared, timeout := session.shared && !w.joined, closeShardsTimeout
	if shared {
		timeout += session.ttl
	}

	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	closeErr := session.close(closing, shared)

	if ctx.Err() != nil && (errors.Is(err, ErrStreamEnded) || errors.Is(err, context.Cause(ctx))) {
		return closeErr
	}
	return err
}

// shardWorker runs the shards and the calls of one stream.
type shardWorker struct {
	name     string
	count    int
	fn       func(context.Context, *Shard) error
	options  ShardOptions
	session  *Session
	joined   bool // the agent has accepted the worker
	hangs    journal.Hangs
	reporter journal.Reporter
	atBase   atomic.Bool // see journalStore

	ctx     context.Context // ends with the session or the stream
	end     context.CancelCauseFunc
	replies functionServer // sends replies to the agent of the stream
	running sync.WaitGroup
	calls   sync.Map // of context.CancelFunc, by the ID of the call

	releases chan struct{} // has an element for each release in progress

	mu     sync.Mutex        // guards shards
	shards map[uint64]*Shard // by token
}

// run handles the events of the stream, and returns why the stream ended. When stop ends, it asks
// the agent to hand all shards over.
func (w *shardWorker) run(stop context.Context, count int) error {
	w.ctx, w.end = context.WithCancelCause(w.session.Context())
	defer w.running.Wait()

	c := *w.session.Client()
	c.silence = w.session.ttl // other agents may keep the session alive while this one hangs

	abort := context.AfterFunc(stop, func() { w.end(context.Cause(stop)) }) // until the worker is ready
	defer abort()

	r := request{op: "run shards", name: w.name, path: namePath("/serve-shards/", w.name), query: w.options.query(count)}
	r.outage = c.newOutage()
	r.opened = func(from *agent) { w.replies.c, w.replies.name = c.only(from), w.name }

	for event, err := range readStream(w.ctx, &c, r, decodeShardEvent) {
		switch {
		case err != nil:
			w.end(err)
		case event.Kind == ShardReady:
			abort()
			w.ready(stop, event.ID)
		default:
			w.handle(event)
		}
	}
	return context.Cause(w.ctx)
}

func decodeShardEvent(_, data string) (event ShardEvent, known bool, err error) {
	err = json.Unmarshal([]byte(data), &event)
	return event, true, err
}

// ready calls ShardOptions.Ready once the agent has accepted the worker. It also starts a goroutine
// that asks the agent to hand all shards over when stop ends.
func (w *shardWorker) ready(stop context.Context, id string) {
	w.joined = true

	if w.options.Ready != nil {
		w.options.Ready(w.session)
	}

	w.running.Go(func() {
		select {
		case <-stop.Done():
			w.release(id, nil)
		case <-w.ctx.Done():
		}
	})
}

// handle starts or stops the shard or the call that an event names. It does not block.
func (w *shardWorker) handle(e ShardEvent) {
	w.mu.Lock()
	s := w.shards[e.Token]
	w.mu.Unlock()

	switch {
	case e.Kind == ShardOwn:
		w.own(e)
	case e.Kind == ShardCall:
		w.call(s, e)
	case e.Kind == ShardCancel:
		if cancel, ok := w.calls.Load(e.ID); ok {
			cancel.(context.CancelFunc)()
		}
	case s == nil: // it has been released
	case e.Kind == ShardDrain:
		s.drain()
	case e.Kind == ShardStop:
		s.cancel(errors.New(e.Cause))
	}
}

// own runs the function for a shard, and then releases it.
func (w *shardWorker) own(e ShardEvent) {
	s := &Shard{set: w.name, index: e.Index, token: e.Token, count: w.count, client: w.session.Client(), worker: w}
	s.ctx, s.cancel = leasectx.WithCancelCause(w.ctx)
	s.draining, s.drain = leasectx.WithCancel(s.ctx)
	if e.LoadedID != "" {
		w.reportLoading(s, e.LoadedID)
	} else {
		s.Loaded()
	}

	w.mu.Lock()
	w.shards[s.token] = s
	w.mu.Unlock()

	w.running.Go(func() {
		var err error
		if s.ctx.Err() == nil {
			err = w.fn(origin.Loading(s.ctx, &s.isLoaded), s)
		}
		if err == nil {
			s.Loaded()
			<-s.Draining()
		}
		s.finish()

		w.mu.Lock()
		delete(w.shards, s.token)
		w.mu.Unlock()

		w.release(e.ID, err)
	})
}

// reportLoading replies with this ID when the shard has loaded.
func (w *shardWorker) reportLoading(s *Shard, id string) {
	var loading context.Context
	loading, s.loaded = context.WithCancel(s.ctx)

	w.running.Go(func() {
		if <-loading.Done(); s.ctx.Err() == nil {
			w.release(id, nil)
		}
	})
}

// release replies to an event. If that fails, the worker ends, because the agent would wait for
// ever.
func (w *shardWorker) release(id string, failure error) {
	select {
	case w.releases <- struct{}{}:
		defer func() { <-w.releases }()
	case <-w.ctx.Done():
		return
	}

	err := w.reply(w.ctx, id, transport.Message{}, failure)
	if refusal, ok := errors.AsType[*ReplyError](err); ok && refusal.Code == http.StatusNotFound {
		return // the stream is ending
	}
	if err != nil {
		w.end(err)
	}
}

// reply sends a reply or, if failure is not nil, that error.
func (w *shardWorker) reply(ctx context.Context, id string, m transport.Message, failure error) error {
	if failure == nil {
		return w.replies.finish(ctx, id, m, url.Values{})
	}

	text, code := failure.Error(), ""
	if remote, ok := errors.AsType[*transport.RemoteError](failure); ok {
		text, code = remote.Text, remote.Code
	}
	return w.replies.finish(ctx, id, transport.Message{Body: []byte(text)}, url.Values{"error": {code}})
}

// call runs a call by key. s is nil if the shard has been released.
func (w *shardWorker) call(s *Shard, e ShardEvent) {
	if s == nil || !s.beginCall() {
		err := fmt.Errorf("the function of shard %d has ended", e.Index)
		if e.RequestID != "" {
			err = journal.EncodeError(outcome.AtLeast(err, outcome.NotDone))
		}
		w.running.Go(func() { w.reply(w.ctx, e.ID, transport.Message{}, err) })
		return
	}

	request := transport.Message{Peer: e.Peer, Client: e.Client, Subject: e.Key, Header: e.Header}
	if e.Body != nil {
		request.Body = *e.Body
	}

	ctx, cancel := leasectx.WithCancel(origin.With(s.ctx, origin.Stamp(e.Origin)))
	w.calls.Store(e.ID, cancel)
	w.running.Go(func() {
		defer s.calls.Done()
		defer w.calls.Delete(e.ID)
		defer cancel()

		reply, err := w.answer(ctx, s, e, request)
		if err == nil {
			err = w.reply(ctx, e.ID, reply, nil)
		}
		if err != nil && ctx.Err() == nil { // also if the reply is too large
			w.reply(ctx, e.ID, transport.Message{}, err) // if this fails, too, the caller's deadline ends the call
		}
	})
}

// answer passes a call to the machine of its shard, or to the worker's handler.
func (w *shardWorker) answer(ctx context.Context, s *Shard, e ShardEvent, request transport.Message) (transport.Message, error) {
	if w.options.Machines {
		return s.journal.Handler(journal.RequestAged(e.RequestID, time.Duration(e.Age)))(ctx, request)
	}
	return w.options.Handler(ctx, s, request)
}
