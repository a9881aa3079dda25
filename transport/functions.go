package transport

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/outcome"
)

// subjectHandlers replies with the subjects that a node handles, as soon as they differ from the revision in the request.
const subjectHandlers = "kith.handlers"

// handlerList is the reply to subjectHandlers.
type handlerList struct {
	Revision   uint64         `json:"revision"`
	Priorities map[string]int `json:"priorities"` // by subject
}

// unknownHandlers is how long Call waits for the handlers of peers that it does not know yet.
const unknownHandlers = time.Second

// Call sends a request to a node that handles the subject and returns its reply. Message.Peer is the node's name, also if the handler has failed.
//
// It chooses the handler with the lowest [Priority]; among equal ones that of this node, then that of the peer with the
// fewest requests of this node in progress. It asks the next one only if the first certainly did not run the request:
// the peer cannot be reached, is overloaded or has removed the handler. With [Idempotent] it also repeats requests whose
// outcome is unknown; if no later attempt runs, the error is that of the last attempt that may have run. With [LeaderOf],
// only the leader of a group is asked. With [Nearest], distance counts before load.
//
// It blocks until the reply arrives or ctx ends. If no node handles the subject, it fails with ErrNoHandler; it waits up
// to a second for peers that are not connected. Peers learn of a new handler within about a round trip. The other errors are those of Request.
//
// In a fleet, the hubs report the handlers, and ErrNoHandler takes a tenth of a second at the first call of a subject. Among
// equal handlers, Call prefers those to which it has a connection, and opens further ones in the background.
func (m *Messenger) Call(ctx context.Context, subject string, body []byte, opts ...CallOption) (Message, error) {
	o := applyOptions(opts)
	request := Message{Subject: subject, Header: o.header, Body: body}
	var reply Message
	err := m.checkMessage(request)
	switch {
	case err != nil:
	case o.leaderOf != "":
		reply, err = m.callLeader(ctx, request, o)
	default:
		reply, err = m.callAny(ctx, request, o)
	}
	return reply, outcome.With("call", subject, err, outcome.NotDone)
}

// callAny sends a request to one handler after the other until one has run it.
func (m *Messenger) callAny(ctx context.Context, request Message, o callOptions) (Message, error) {
	if m.inFleet() {
		return m.callInFleet(ctx, request, o)
	}

	peer, err := m.chooseHandler(ctx, request.Subject, o)
	if err != nil {
		return Message{}, err
	}

	var result callResult
	for asked := []string{peer}; ; asked = append(asked, peer) {
		reply, err := m.request(ctx, peer, request, true)
		result.add(reply, err)
		if !o.mayRepeat(err) || ctx.Err() != nil {
			return result.reply, result.err
		}
		if peer, _ = m.findHandler(request.Subject, asked, o.nearest); peer == "" {
			return result.reply, result.err
		}
	}
}

// callLeader sends a request to the leader of a group. While there is none, or it cannot be reached, it tries again.
func (m *Messenger) callLeader(ctx context.Context, request Message, o callOptions) (Message, error) {
	if m.config.Leader == nil {
		return Message{}, notDone(errors.ErrUnsupported, "this messenger knows no groups")
	}

	var wait retryDelay
	var result callResult
	for {
		var reply Message
		leader, err := m.config.Leader(ctx, o.leaderOf)
		if err == nil {
			reply, err = m.request(ctx, leader, request, true)
		}
		result.add(reply, err)
		if o.failFast || !o.mayRepeat(err) {
			return result.reply, result.err
		}

		select {
		case <-wait.next():
		case <-ctx.Done():
			return result.reply, result.err
		}
	}
}

// callResult is the result of all attempts of a call.
type callResult struct {
	reply Message
	err   error
}

// add records an attempt. One that did not run does not replace one that may have run.
func (r *callResult) add(reply Message, err error) {
	if errors.Is(r.err, outcome.ErrUnknown) && outcome.Of(withOutcome(err, outcome.NotDone)) == outcome.NotDone {
		return
	}
	r.reply, r.err = reply, err
}

// mayRepeat reports whether another node may run a request that ended with err.
func (o callOptions) mayRepeat(err error) bool {
	if err == nil || errors.Is(err, ErrTooLarge) || errors.Is(err, ErrClosed) || errors.Is(err, ErrTimedOut) {
		return false
	}
	switch outcome.Of(err) {
	case outcome.NotDone:
		return true
	case outcome.Unknown:
		remote, ok := errors.AsType[*RemoteError](err)
		return o.idempotent && !(ok && remote.Code == codePanic)
	}
	return false
}

// chooseHandler returns the best node that has a handler. It waits while peers are unknown.
func (m *Messenger) chooseHandler(ctx context.Context, subject string, o callOptions) (string, error) {
	m.followHandlers()
	var wait retryDelay
	for begun := time.Now(); ; {
		peer, complete := m.findHandler(subject, nil, o.nearest)
		switch {
		case peer != "":
			return peer, nil
		case complete || o.failFast || time.Since(begun) > unknownHandlers && !m.isJoining():
			return "", notDone(ErrNoHandler, "no node handles it")
		case m.isShut():
			return "", ErrClosed
		}
		select {
		case <-wait.next():
		case <-ctx.Done():
			return "", canceled(ctx, outcome.NotDone)
		}
	}
}

// findHandler returns the best node that has a handler and was not asked yet, or "". complete is false while the handlers of
// a listed peer are unknown.
func (m *Messenger) findHandler(subject string, asked []string, nearest bool) (best string, complete bool) {
	var space [8]candidate // avoids an allocation in small clusters
	all := space[:0]
	consider := func(name string, priority, load int) {
		if !slices.Contains(asked, name) {
			all = append(all, candidate{name: name, priority: priority, load: load})
		}
	}

	if s := m.services.find([]byte(subject)); s != nil && s.handler != nil {
		consider(m.self.Name, s.priority, ownLoad)
	}
	complete = true
	m.peers.Range(func(_, value any) bool {
		p := value.(*Peer)
		if p.name == m.self.Name {
			return true
		}
		c := p.conn.Load()
		if c == nil {
			complete = complete && p.Status().State == Unknown
			return true
		}
		handled := c.handles.Load()
		if handled == nil {
			complete = false
		} else if at, ok := (*handled)[subject]; ok {
			consider(p.name, at, c.pending.len())
		}
		return true
	})

	if len(all) == 0 {
		return "", complete
	}
	all = withLowestPriority(all)
	if nearest && m.config.RTT != nil {
		all = nearestOf(all, m.config.RTT)
	}
	return leastLoaded(all).name, complete
}

// followHandlers makes this messenger follow which subjects its peers handle. Until the first Call it does not.
func (m *Messenger) followHandlers() {
	if m.followsHandlers.Load() {
		return
	}
	m.mu.Lock()
	m.followsHandlers.Store(true)
	dialed := m.connsLocked(func(c *peerConn) bool {
		return c.remote.Dialed && c.peer != nil && !c.peer.onDemand.Load() && c.remote.Name != m.self.Name
	})
	m.mu.Unlock()
	for _, c := range dialed {
		c.followHandlers()
	}
}

// followHandlers keeps c.handles up to date until the connection ends.
func (c *peerConn) followHandlers() {
	if !c.m.followsHandlers.Load() || c.following.Swap(true) {
		return
	}
	c.m.spawn(func() {
		var wait retryDelay
		request := Message{Subject: subjectHandlers}
		for !c.isClosed() {
			a, _ := c.request(c.m.handlers, request)
			var list handlerList
			switch {
			case a.err == nil && json.Unmarshal(a.body, &list) == nil:
				c.handles.Store(&list.Priorities)
				request.Body, _ = json.Marshal(list.Revision)
				continue
			case a.err != nil && !errors.Is(a.err, ErrOverloaded): // the peer is closing, or of an earlier version
				c.handles.Store(new(map[string]int))
				return
			}
			select {
			case <-wait.next():
			case <-c.closed:
			}
		}
	})
}

// listHandlers serves subjectHandlers.
func (m *Messenger) listHandlers(ctx context.Context, r Message) (Message, error) {
	var known uint64
	_ = json.Unmarshal(r.Body, &known) // empty in the first request
	for {
		list, changed := m.services.list()
		if list.Revision != known {
			body, err := json.Marshal(list)
			return Message{Body: body}, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return Message{}, ctx.Err()
		}
	}
}

// list returns the subjects that have handlers for requests, and a channel that is closed when they change.
func (s *services) list() (list handlerList, changed <-chan struct{}) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	list = handlerList{Revision: s.revision, Priorities: map[string]int{}}
	for subject, v := range s.bySubject {
		if v.handler != nil && !s.closed {
			list.Priorities[subject] = v.priority
		}
	}
	return list, s.changed
}

// changedLocked informs peers.
func (s *services) changedLocked() {
	s.revision++
	close(s.changed)
	s.changed = make(chan struct{})
}
