package session

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/condition"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state"
)

// Renew asks the cluster to keep the session. It blocks until the leader has agreed, or until ctx,
// the session or the replica ends. The leader agrees only after a majority has confirmed its
// leadership (S11). The cluster then keeps the session for its TTL from some moment during the
// call: the holder may rely on it until TTL(1-ρ) - grace after a reading of its boot-time clock
// before the call, with ρ = 1 %.
//
// Renew first waits while this node has the symptom condition.Hung or condition.Unfed, or is late
// in applying a grant or revocation for the session (S21). Do not call Renew or Refresh for the
// node's own session, whose TTL may have changed.
//
// Errors are *outcome.Error with outcome.ErrSessionEnded, ErrNoQuorum around the cause of ctx,
// ErrClosed or ErrStateLost. Their outcome is Unknown if a leader was asked.
func (s *Session) Renew(ctx context.Context) error {
	host := s.all.host
	for s.ctx.Err() == nil && !s.mayRenew() {
		if !wakeup.Sleep(ctx, timeouts.Tick) {
			return host.Failed(host.TimedOut(ctx), outcome.NotDone)
		}
	}

	requested := s.all.cfg.Clock()
	answer, err := s.ask(ctx, s.ID)
	if err != nil {
		return err
	}

	s.confirmed(requested, s.TTL, answer)
	return nil
}

// confirmed processes the answer to a renewal.
func (s *Session) confirmed(requested, ttl time.Duration, answer uint64) {
	s.renewed(requested, ttl)
	if !mutation.Bug(mutation.RenewWithoutGrant) {
		s.grants.Add(answer&^grantFlag, s.all.cfg.Clock(), s.all.revision())
	}
}

// mayRenew reports whether this node works well enough to keep the session: its disk does not hang,
// entries arrive, and it has applied the session's grants in time (S21).
func (s *Session) mayRenew() bool {
	p := s.all.host.Progress()
	if p.Condition.Has(condition.Hung|condition.Unfed) && !mutation.Bug(mutation.RenewWithoutApplying) {
		return false
	}
	return s.grants.Age(s.all.revision(), s.all.cfg.Clock()) < p.Lag
}

// revision returns the revision that this node has applied.
func (all *Manager) revision() (revision uint64) {
	all.host.View(func(m *state.Machine) { revision = m.Revision() })
	return revision
}

// Refresh asks the leader about renewals through other nodes, so that Left counts them. It does not
// renew the session. It blocks and fails as Renew does, but always with the outcome NotDone.
func (s *Session) Refresh(ctx context.Context) error {
	requested := s.all.cfg.Clock()
	answer, err := s.ask(ctx, s.ID|ageFlag)
	if err == nil { // the leader got the question after requested (S11)
		s.renewed(requested-time.Duration(answer&^ageFlag)*time.Microsecond, s.TTL)
	}
	return err
}

// ask repeats a request until the leader answers. The question and the answer are values of
// Renewal.Session.
func (s *Session) ask(ctx context.Context, question uint64) (answer uint64, err error) {
	nonce, answered := s.all.renewals.add()
	defer s.all.renewals.remove(nonce)

	host, sent := s.all.host, false
	backoff := retry.Backoff{Min: timeouts.RenewRetry, Max: timeouts.Retry}
	for s.ctx.Err() == nil {
		sent = host.SendRenewal(Request{Renewal: Renewal{question, nonce}}) || sent
		select {
		case answer := <-answered:
			return answer, nil
		case <-ctx.Done():
			if sent && question&ageFlag == 0 {
				return 0, host.Failed(host.TimedOut(ctx), outcome.Unknown)
			}
			return 0, host.Failed(host.TimedOut(ctx), outcome.NotDone)
		case <-s.ctx.Done():
		case <-time.After(backoff.Next()):
		}
	}
	return 0, host.Failed(context.Cause(s.ctx), outcome.NotDone)
}

// pendingRenewals are this node's requests that the leader has not answered yet.
type pendingRenewals struct {
	mu      sync.Mutex             // guards the fields below
	nonce   uint64                 // the latest one
	answers map[uint64]chan uint64 // by nonce
}

func newPendingRenewals() pendingRenewals {
	return pendingRenewals{nonce: rand.Uint64(), answers: make(map[uint64]chan uint64)}
}

// add returns the nonce of a new request, and the channel for its first answer.
func (p *pendingRenewals) add() (uint64, <-chan uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.nonce++
	p.answers[p.nonce] = make(chan uint64, 1)
	return p.nonce, p.answers[p.nonce]
}

// next returns a nonce for a request whose answer no goroutine waits for.
func (p *pendingRenewals) next() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.nonce++
	return p.nonce
}

func (p *pendingRenewals) remove(nonce uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.answers, nonce)
}

func (p *pendingRenewals) confirm(answers []Renewal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, answer := range answers {
		if waiting := p.answers[answer.Nonce]; waiting != nil {
			waiting <- answer.Session
			delete(p.answers, answer.Nonce)
		}
	}
}

// Confirm processes the leader's answers. It may call the host's View.
func (all *Manager) Confirm(answers []Renewal) {
	if r := all.renewer.Load(); r != nil {
		for _, answer := range answers {
			r.confirm(answer)
		}
	}
	all.renewals.confirm(answers)
}
