package client

import (
	"errors"
	"net/url"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/mutation"
)

// An attempt to take a slot can succeed although its caller has got an error. The slot would then
// block others for the rest of the session, so the session releases it ("takes the attempt back").

// takeBackDelay is how late an attempt may arrive at an agent, and still be taken back.
const takeBackDelay = time.Second

// takeBack releases, in the background, the slot that an attempt of r may have taken. If there is
// no slot, it tries once more later: behind a proxy that hides the disconnect, the release can
// overtake the attempt.
func (s *Session) takeBack(r request, attempt string) {
	leave := takeBackRequest(r, attempt)
	s.spawn(func() {
		if errors.Is(s.leaveInBackground(leave), ErrLost) && !mutation.Bug(mutation.TakeBackOnce) {
			s.later(func() { s.leaveInBackground(leave) })
		}
	})
}

// takeBackRetried takes back an attempt that was retried. The retry also takes the attempt back,
// but may reach the agent before the attempt does.
func (s *Session) takeBackRetried(r request, attempt string) {
	leave := takeBackRequest(r, attempt)
	s.later(func() { s.leaveInBackground(leave) })
}

// takeBackTimedOut takes back an attempt for which an agent has reported a timeout. That agent
// releases the slot itself, unless it is cut off or has failed. Programs that poll a lock have many
// timeouts, so these calls share one check of the agent.
func (s *Session) takeBackTimedOut(r request, attempt string, at *agent) {
	leave := takeBackRequest(r, attempt)
	s.later(func() {
		if s.c.checkCurrent(s.ctx, at, takeBackDelay/2) != nil {
			s.leaveInBackground(leave)
		}
	})
}

// takeBackRequest returns the request that gives up the slot of an attempt of r. Agents find that
// slot by its name and the attempt.
func takeBackRequest(r request, attempt string) request {
	query := url.Values{"attempt": {attempt}}
	if name := r.query.Get("name"); name != "" && !mutation.Bug(mutation.TakeBackWithoutName) {
		query.Set("name", name)
	}
	return request{op: "leave", name: r.name, path: r.path, query: query}
}

// later calls f in the background after takeBackDelay, unless the session ends. Thousands of waits can
// fail at once, so these calls take turns.
func (s *Session) later(f func()) {
	s.spawn(func() {
		if !wakeup.Sleep(s.ctx, takeBackDelay) {
			return
		}

		select {
		case s.turns <- struct{}{}:
			f()
			<-s.turns
		case <-s.ctx.Done():
		}
	})
}
