package client

import (
	"errors"
	"net/url"
	"time"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/wakeup"
)

// An attempt to take a slot can succeed although its caller has got an error. The slot would then
// block others for the rest of the session, so the session takes the attempt back.

// takeBackDelay is how late an attempt may arrive at an agent, and still be taken back.
const takeBackDelay = time.Second

// takeBack gives up the slot of an attempt of r, in the background. If there is none, it looks once
// more: behind a proxy that hides the hang-up, it can overtake the attempt.
func (s *Session) takeBack(r request, attempt string) {
	leave := takeBackRequest(r, attempt)
	s.spawn(func() {
		if errors.Is(s.leaveInBackground(leave), ErrLost) && !mutation.Bug(mutation.TakeBackOnce) {
			s.leaveLater(leave)
		}
	})
}

// takeBackLater is takeBack for a slot that an agent should give up by itself. That agent may fail
// first, or look before the attempt has arrived.
func (s *Session) takeBackLater(r request, attempt string) {
	leave := takeBackRequest(r, attempt)
	s.spawn(func() { s.leaveLater(leave) })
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

// leaveLater gives up a slot after takeBackDelay. Thousands of waits can fail at once, so these
// requests take turns.
func (s *Session) leaveLater(r request) {
	if !wakeup.Sleep(s.ctx, takeBackDelay) {
		return
	}

	select {
	case s.lateLeaves <- struct{}{}:
		s.leaveInBackground(r)
		<-s.lateLeaves
	case <-s.ctx.Done():
	}
}
