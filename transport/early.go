package transport

import (
	"context"
)

// noHandlerWarning is logged when messages from Send are dropped, because their senders get no
// error.
const noHandlerWarning = "dropped messages from Send: their subject has no handler"

// earlyMessages are the messages from Send that wait for a handler during Config.SetUp. Their
// senders would not learn of a refusal. The mutex in type services guards the messages, so that a
// new handler gets them before any later call.
type earlyMessages struct {
	bySubject map[string][]*call // nil outside the set-up
	count     int
}

// holdEarly makes messages without a handler wait until setUp ends.
func (m *Messenger) holdEarly(setUp context.Context) {
	m.services.early.bySubject = map[string][]*call{}
	m.spawn(func() {
		select {
		case <-setUp.Done():
		case <-m.closing:
		}
		m.dropEarly()
	})
}

// dropEarly ends the set-up. The messages that still wait count as failed.
func (m *Messenger) dropEarly() {
	m.services.mu.Lock()
	early := m.services.early
	m.services.early = earlyMessages{}
	m.services.mu.Unlock()

	for subject, calls := range early.bySubject {
		m.log.Warn(noHandlerWarning, "subject", subject, "messages", len(calls))
		for _, c := range calls {
			c.release()
			m.oneWay.end(subject, false)
			m.dropped.Add(1)
		}
	}
}

// findOrHold is called for a message from Send that has found no handler. It returns the handler if
// a handler has been added meanwhile. Otherwise it tries to hold the message, and reports whether it
// did.
func (c *peerConn) findOrHold(h head, body []byte) (_ *service, held bool) {
	m, s := c.m, &c.m.services
	s.mu.Lock()
	defer s.mu.Unlock()

	if found := s.bySubject[string(h.subject)]; found != nil {
		return found, false
	}

	// Half of Limits.Inbound stays free for the subjects that have handlers.
	size := int64(len(body))
	if s.early.bySubject == nil || s.early.count == defaultQueue || m.inbound.Load()+size > int64(m.config.Limits.Inbound/2) {
		return nil, false
	}

	subject := string(h.subject)
	m.inbound.Add(size)
	m.oneWay.begin(subject)
	s.early.bySubject[subject] = append(s.early.bySubject[subject], c.newCall(subject, h, body))
	s.early.count++
	return nil, true
}

// deliver passes the waiting messages to a new handler. It does not block, and runs no code of the
// program. A handler for streams or for calls by key gets no messages.
func (e *earlyMessages) deliver(to *service) {
	if to.handler == nil || to.shards != nil {
		return
	}

	for _, c := range e.bySubject[to.subject] {
		c.service = to
		to.start(c)
		e.count--
	}
	delete(e.bySubject, to.subject)
}
