package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/leasectx"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/kv"
)

// LockOptions are the options of [Session.Lock].
type LockOptions struct {
	// Name is the name that others see; "" is the client's ID. It need not be unique.
	Name string
	// Limit is how many holders the lock may have at a time; 0 means 1. Each session sets its own
	// limit, and holds the lock only while the total number of holders is within that limit.
	Limit int
	// Data is shown to others beside the name.
	Data []byte
}

// JoinOptions are the options of [Session.Join].
type JoinOptions struct {
	// Name is the name that others see; "" is the client's ID.
	Name string
	// Data is shown to others beside the name.
	Data []byte
	// ByPID, if not 0, is the number of leaders of a group with group.ByPID. The member has the PID of
	// its agent, so the client must have only one address. Join then blocks until the member leads.
	ByPID int
	// Preempt, if not 0, has the effect of group.Preempt. The member counts as ready when its agent
	// is ready. Preempt needs ByPID.
	Preempt time.Duration
	// GiveWay, if not 0, is the number of leaders, and makes the member follow a drain of its agent as
	// Group.Lead does. When it must give way, its context or Join ends with [ErrRevoked]: leave, and join
	// again. With several addresses, its agent is the one that has opened the session.
	GiveWay int
}

// Held is a lock that the session holds. Its methods are safe for concurrent use.
type Held struct{ *heldSlot }

// Member is a member of a group. Its methods are safe for concurrent use.
type Member struct{ *heldSlot }

// heldSlot is a slot of a session in a queue.
type heldSlot struct {
	session  *Session
	queue    string
	path     string      // the queue's URL path
	header   http.Header // of the request that has taken the slot
	name     string
	token    uint64
	position atomic.Int64

	ctx    context.Context
	cancel context.CancelCauseFunc

	leaveOnce wakeup.Once
	leaveErr  error
}

// Token returns the fencing token, which is larger than the tokens of all earlier holders. A store
// that remembers the largest token it has seen can refuse late writes of earlier holders.
func (h *heldSlot) Token() uint64 { return h.token }

// Name returns the name that others see.
func (h *heldSlot) Name() string { return h.name }

// Context ends when the slot can no longer be relied on: with the session, or with [ErrReleased],
// [ErrRevoked] or [ErrLost]. It has the values of the context that was passed to Lock or Join.
//
// The context's Err and Done methods read the clock. If the session's deadline has passed, they end
// the context and all contexts derived from it. A derived context does not read the clock itself,
// and can end late in a busy process. Only the fencing token protects a step that is paused after
// its check.
func (h *heldSlot) Context() context.Context { return h.ctx }

// Fence implements [kv.Holder], for [Client.IfHeld] and [kv.IfHeld].
func (h Held) Fence() (kind, name string, token, first uint64) {
	if h.heldSlot == nil {
		return "", "", 0, 0
	}
	return "lock", h.queue, h.token, 0
}

// Fence implements [kv.Holder]. The fence holds while the member leads its group.
func (m Member) Fence() (kind, name string, token, first uint64) {
	if m.heldSlot == nil {
		return "", "", 0, 0
	}
	return "group", m.queue, m.token, 1
}

// First returns a holder whose fence holds while the member is among the first n of its group. An n
// below 1 counts as 1.
func (m Member) First(n int) kv.Holder {
	_, group, token, _ := m.Fence()
	return queue.GroupFence(group, token, uint64(max(n, 1)))
}

// Position returns the member's last known position; 0 leads.
func (m Member) Position() int { return int(m.position.Load()) }

// Lock waits until the session holds the lock, first come, first served. It blocks until ctx or the
// session ends. If the agent cannot be reached, or is silent or stale, it continues with another
// of the client's addresses, at the end of the queue.
//
// After an error, the session leaves the queue in the background. A proxy in front of the agent
// must close its connection to the agent when the client disconnects. If it does not, and delays
// the request by more than a second, the slot can stay until the session ends. It can also stay
// after a time-out at an agent that is cut off, if a load balancer or an immediate restart hides
// that fault.
func (s *Session) Lock(ctx context.Context, name string, o LockOptions) (Held, error) {
	return s.lock(ctx, name, o, false)
}

// TryLock is Lock without waiting: if others hold the lock, the error is a *[HeldError].
func (s *Session) TryLock(ctx context.Context, name string, o LockOptions) (Held, error) {
	return s.lock(ctx, name, o, true)
}

func (s *Session) lock(ctx context.Context, name string, o LockOptions, try bool) (Held, error) {
	query := url.Values{"limit": {strconv.Itoa(max(o.Limit, 1))}}
	if try {
		query.Set("try", "true")
	}

	r := request{
		op:    "lock",
		name:  name,
		path:  namePath("/locks/", name),
		query: query,
		body:  o.Data,
	}

	h, err := s.enter(ctx, r, o.Name)
	return Held{h}, err
}

// Join joins the group as its last member. It blocks and fails like Lock, but does not wait for
// others, unless you set ByPID.
func (s *Session) Join(ctx context.Context, group string, o JoinOptions) (Member, error) {
	r := request{
		op:    "join",
		name:  group,
		path:  namePath("/groups/", group),
		query: url.Values{},
		body:  o.Data,
	}
	if o.ByPID != 0 {
		if len(s.c.agents) > 1 { // a change of agent would give the member another machine's PID
			err := fmt.Errorf("%w: a member that is ordered by PID needs the address of only one agent, its own", kv.ErrInvalid)
			return Member{}, r.fail(err, outcome.NotDone)
		}
		r.query.Set("by-pid", strconv.Itoa(o.ByPID))
	}
	if o.Preempt != 0 {
		r.query.Set("preempt", o.Preempt.String())
	}
	if o.GiveWay != 0 {
		r.header = http.Header{httpwire.GiveWayHeader: {strconv.Itoa(o.GiveWay)}}
	}

	h, err := s.enter(ctx, r, o.Name)
	return Member{h}, err
}

// enter takes a slot. An attempt may take a slot even though no reply arrives. So each attempt has
// a number, with which a later attempt or takeBack can release that slot.
func (s *Session) enter(ctx context.Context, r request, name string) (*heldSlot, error) {
	waitCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.ctx, func() { cancel(context.Cause(s.ctx)) })()

	r.method, r.wait, r.once, r.outage = http.MethodPost, true, true, s.c.newOutage()
	if name != "" {
		r.query.Set("name", name)
	}

	var lost []string // attempts that may have taken a slot
	refusals := 0     // in a row
	backoff := retry.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
	for {
		attempt := format(s.attempts.Add(1))
		r.query.Set("attempt", attempt)
		if len(lost) > 0 {
			r.query.Set("instead", strings.Join(lost, ","))
		}

		to := s.c.agents[s.c.current.Load()]
		header, err := s.await(waitCtx, r)
		if err == nil {
			h, err := s.newSlot(ctx, r, header)
			if err != nil {
				s.takeBack(r, attempt)
			}
			return h, err
		}

		again := otherAgentMayHelp(err)
		reply, replied := errors.AsType[*ReplyError](err)
		isLost := replied && again || outcome.Of(err) == outcome.Unknown
		if isLost {
			lost = append(lost, attempt)
		}
		if refusals++; !replied || errors.Is(err, ErrClosed) {
			refusals = 0
		}
		if again && refusals < len(s.c.agents) && backoff.Sleep(waitCtx) {
			if isLost {
				s.takeBackRetried(r, attempt)
			}
			continue
		}

		if replied && reply.Code == http.StatusRequestTimeout {
			s.takeBackTimedOut(r, attempt, to)
		}
		for _, attempt := range lost {
			s.takeBack(r, attempt)
		}
		if waitCtx.Err() != nil {
			err = &outcome.Error{Op: r.op, Name: r.name, Err: context.Cause(waitCtx)}
		}
		return nil, err
	}
}

// await sends one attempt to take a slot, and returns the header of the reply. It fails if the slot
// was granted but the reply does not arrive, because the unused slot would block all other waiters.
func (s *Session) await(ctx context.Context, r request) (http.Header, error) {
	ctx, stop := untilOverdue(ctx, guardInterval, func(ctx context.Context) bool { return s.granted(ctx, r) })
	defer stop()

	header, _, err := s.c.do(ctx, r)
	return header, err
}

// granted reports whether the agent lists the slot of the attempt r as a holder.
func (s *Session) granted(ctx context.Context, r request) bool {
	query := url.Values{"explain": {"true"}, "limit": {cmp.Or(r.query.Get("limit"), "0")}}
	anonymous := s.c.pinned().As("") // with an ID, the reply would also list all waiters of the session

	var q Queue
	_, err := anonymous.decode(ctx, request{op: r.op, name: r.name, path: r.path, query: query}, &q)
	return err == nil && slices.ContainsFunc(q.Slots, func(slot Slot) bool {
		return slot.Holds && slot.Session == s.c.session && slot.Attempt == r.query.Get("attempt")
	})
}

// newSlot returns the slot that a reply describes.
func (s *Session) newSlot(ctx context.Context, r request, header http.Header) (*heldSlot, error) {
	token, err := strconv.ParseUint(header.Get(httpwire.TokenHeader), 10, 64)
	if err != nil || token == 0 {
		return nil, r.invalidReply(s.c, "it has no header "+httpwire.TokenHeader)
	}

	position, _ := strconv.ParseInt(header.Get(httpwire.PositionHeader), 10, 64)
	h := &heldSlot{session: s, queue: r.name, path: r.path, header: r.header, name: r.query.Get("name"), token: token}
	if h.name == "" {
		h.name = s.c.id
	}

	h.position.Store(position)
	held, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	h.ctx, h.cancel = leasectx.New(held, s.expire), cancel
	if err := s.track(h); err != nil {
		h.cancel(err)
		return nil, r.fail(err, outcome.NotDone)
	}
	return h, nil
}

// leaveInBackground gives up a slot. It retries until an agent confirms the release or finds the
// request invalid, or the session ends. It returns the last result.
func (s *Session) leaveInBackground(r request) error {
	for {
		err := s.leave(s.ctx, r)
		if isGone(s.ctx, err) || errors.Is(err, kv.ErrInvalid) || !wakeup.Sleep(s.ctx, 200*time.Millisecond) {
			return err
		}
	}
}

// isGone reports whether a slot no longer exists after leave has returned err.
func isGone(ctx context.Context, err error) bool {
	return err == nil || agentSaid(ctx, err, ErrLost) || agentSaid(ctx, err, ErrSessionEnded)
}

func (s *Session) leave(ctx context.Context, r request) error {
	r.method = http.MethodDelete
	_, _, err := s.c.do(ctx, r)
	return err
}

// follow updates the position, and ends the slot's context when the slot is lost or revoked. If it
// fails, renewals still report a revocation, and the deadline still ends the context in time.
//
// The stream has its own connection, so that nothing else can delay it. If the agent has no room
// for another connection, the stream uses a shared connection.
func (h *heldSlot) follow() {
	shared := false
	for {
		err := h.watch(shared)
		if h.session.c.shared != nil && !shared && errors.Is(err, ErrOverloaded) {
			shared = true
			continue
		}

		if !wakeup.Sleep(h.ctx, 200*time.Millisecond) {
			return
		}
	}
}

// watch follows the slot until its context ends or the stream fails.
func (h *heldSlot) watch(shared bool) error {
	c := h.session.c
	if shared {
		c = c.As("")
	}

	r := request{op: "watch", path: h.path, query: h.byToken(), header: h.header, shared: shared}
	for view, err := range c.followQueue(h.ctx, r) {
		if err != nil {
			return err
		}

		slot, found := view.Find(h.token)
		if !found {
			h.cancel(ErrLost)
			return nil
		}

		if slot.Revoked {
			h.cancel(ErrRevoked)
			return nil
		}
		h.position.Store(int64(slot.Position))
	}
	return nil
}

func (h *heldSlot) byToken() url.Values { return url.Values{"token": {format(h.token)}} }

// Release ends Context and then releases the lock. It blocks until the change is committed or ctx
// ends. If the outcome is unknown then, it continues in the background while the session lasts. If
// the lock was not held any more, the error is ErrLost or the cause of the session's end. A second
// Release waits for the first one until its own ctx ends, and returns that result.
func (h Held) Release(ctx context.Context) error { return h.leave(ctx, "release") }

// Leave leaves the group. It blocks and fails like [Held.Release].
func (m Member) Leave(ctx context.Context) error { return m.leave(ctx, "leave") }

func (h *heldSlot) leave(ctx context.Context, op string) error {
	r := request{op: op, name: h.queue, path: h.path, query: h.byToken()}
	done := h.leaveOnce.Do(ctx, func() {
		h.cancel(ErrReleased)
		cause := context.Cause(h.ctx)
		if errors.Is(cause, ErrClosed) { // the end of the session has released it
			return
		}
		if !errors.Is(cause, ErrReleased) && !errors.Is(cause, ErrRevoked) {
			h.leaveErr = r.fail(cause, outcome.NotDone)
			return
		}

		maybeDone := false
		for {
			h.leaveErr = h.session.leave(ctx, r)
			if maybeDone && agentSaid(ctx, h.leaveErr, ErrLost) { // an earlier attempt was successful
				h.leaveErr = nil
			}

			maybeDone = maybeDone || outcome.Of(h.leaveErr) == outcome.Unknown
			_, unreachable := errors.AsType[*UnreachableError](h.leaveErr)
			if !unreachable || !wakeup.Sleep(ctx, 100*time.Millisecond) {
				break
			}
		}

		if !isGone(ctx, h.leaveErr) {
			h.session.spawn(func() { h.session.leaveInBackground(r) })
			maybeDone = true
		}

		if maybeDone {
			h.leaveErr = outcome.AtLeast(h.leaveErr, outcome.Unknown)
		}
	})
	if !done {
		return r.fail(context.Cause(ctx), outcome.Unknown)
	}
	return h.leaveErr
}

// Update replaces the member's data. It blocks until the change is committed or ctx ends.
func (m Member) Update(ctx context.Context, data []byte) error {
	_, _, err := m.session.c.do(ctx, request{
		op:         "update",
		name:       m.queue,
		method:     http.MethodPut,
		path:       m.path,
		query:      m.byToken(),
		body:       data,
		repeatable: true,
	})
	return err
}
