package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/api/registration"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/logqueue"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
)

const (
	// writeTimeout limits each call that updates or removes the member.
	writeTimeout = 5 * time.Second
	// minPause and maxPause bound the pause between attempts to join.
	minPause, maxPause = 50 * time.Millisecond, 2 * time.Second
)

var (
	errFirstAttempt = errors.New("the first attempt has not finished")
	errClosed       = errors.New("the registration was closed")
)

// Registration keeps an instance of a service listed until Close. Its methods are safe for
// concurrent use.
type Registration struct {
	backend Backend
	name    string
	cfg     Config
	log     *slog.Logger

	wanted   atomic.Pointer[state] // nil before the first check
	unlisted atomic.Pointer[error] // why the instance may not be listed; nil if it is listed

	cancel     context.CancelCauseFunc
	registered chan struct{} // closed after the first join
	done       chan struct{} // closed when the goroutines have ended
	leaveErr   error         // set before done is closed
}

// state is what the cluster should store about the instance.
type state struct {
	registration.Record
	current context.Context // ends when there is a newer state
}

// Register adds an instance to a service, and keeps it there until [Registration.Close], or until
// the node stops. A node or a client can have any number of instances, with different addresses.
//
// Register calls cfg.Health once, and then blocks until the cluster has the instance, withdrawn or
// not, or until ctx ends. It waits for an agent and for a majority. ctx limits only that wait; the
// contexts of cfg.Health have the values of ctx.
//
// After an error there is no registration. Errors are [ErrInvalid], the errors of group.Group.Join,
// such as group.ErrTaken if this node has already registered the address, and an agent's refusal of
// the token. Once Register has succeeded, the registration retries after any error; see
// [Registration.Err].
func (r *Registry) Register(ctx context.Context, name string, cfg Config) (*Registration, error) {
	const op = "register service"
	record, err := cfg.record(name)
	if err != nil {
		return nil, invalid(op, name, err)
	}
	cfg.Address = record.Address
	cfg.Interval, cfg.Timeout = cmp.Or(cfg.Interval, DefaultInterval), cmp.Or(cfg.Timeout, DefaultTimeout)

	running, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	reg := &Registration{
		backend:    r.backend,
		name:       name,
		cfg:        cfg,
		cancel:     cancel,
		registered: make(chan struct{}),
		done:       make(chan struct{}),
	}
	reg.unlisted.Store(&errFirstAttempt)

	err = r.backend.Go(func(owner context.Context) {
		defer context.AfterFunc(owner, func() { cancel(context.Cause(owner)) })()
		reg.run(late.NewContext(running, late.From(owner)), record)
	}, func() []string { return reg.problems(running) })
	if err != nil {
		cancel(nil)
		return nil, notDone(op, name, err)
	}

	select {
	case <-reg.registered:
		return reg, nil
	case <-reg.done:
		err = context.Cause(running)
	case <-ctx.Done():
		err = context.Cause(ctx)
		if why := reg.unlisted.Load(); why != nil {
			err = fmt.Errorf("%w: %w", err, cause(*why))
		}
		reg.Close()
	}
	return nil, notDone(op, name, err)
}

// Err returns nil if the instance is listed and takes requests, as far as this process knows.
// Otherwise the error says why not, and matches [ErrNotRegistered] or [ErrWithdrawn]. It does not
// block, and suits kith.Node.RequireForReady.
func (r *Registration) Err() error {
	if why := r.unlisted.Load(); why != nil {
		return fmt.Errorf("the service %s at %s is %w: %w", r.name, r.cfg.Address, ErrNotRegistered, cause(*why))
	}
	if reason := r.wanted.Load().Withdrawn; reason != "" {
		return fmt.Errorf("the service %s at %s is %w: %s", r.name, r.cfg.Address, ErrWithdrawn, reason)
	}
	return nil
}

// Close removes the instance. It blocks until that is committed, for about five seconds at most,
// or longer in a busy program. After an error the instance may stay listed until its session ends. A
// second Close returns the result of the first.
//
// To lose no request, call Close first, give watchers a moment, and then stop the server.
func (r *Registration) Close() error {
	r.cancel(errClosed)
	<-r.done
	return r.leaveErr
}

// problems returns the problems to show in the status of the node or client. It returns none once
// the registration ends.
func (r *Registration) problems(running context.Context) []string {
	if err := r.Err(); err != nil && running.Err() == nil && !errors.Is(err, errFirstAttempt) {
		return []string{phrase.Error(err)}
	}
	return nil
}

// run checks the instance and keeps it listed until ctx ends, and then removes it.
func (r *Registration) run(ctx context.Context, record registration.Record) {
	defer close(r.done)

	log, queue := logqueue.Wrap(cmp.Or(r.cfg.Logger, r.backend.Logger)) // so that a blocked logger delays nothing
	defer queue.Close()
	r.log = log.With("service", r.name, "address", r.cfg.Address)

	var checking sync.WaitGroup
	defer checking.Wait()
	checked := make(chan struct{})
	checking.Go(func() { r.checkAll(ctx, record, sync.OnceFunc(func() { close(checked) })) })

	select {
	case <-checked:
		r.leaveErr = outcome.With("remove instance", r.name, r.keep(ctx), outcome.Unknown)
	case <-ctx.Done():
	}
	r.unlisted.Store(new(context.Cause(ctx)))
}

// checkAll turns the results of the health function into states, until ctx ends. It calls checked
// after each new state.
func (r *Registration) checkAll(ctx context.Context, record registration.Record, checked func()) {
	c := checker{health: r.cfg.Health, timeout: r.cfg.Timeout}
	var v verdict
	replaced := func() {}

	for ok := true; ok; ok = c.health != nil && wakeup.Sleep(ctx, r.cfg.Interval) {
		var failure error
		if c.health != nil {
			failure = c.check(ctx)
		}
		if ctx.Err() != nil {
			return
		}

		before := v
		v = v.next(time.Now(), failure, cmp.Or(r.cfg.Failures, DefaultFailures))
		if v.reason == before.reason && v.fallback == before.fallback && !before.since.IsZero() {
			continue
		}

		if v.reason != "" && before.reason == "" {
			r.log.Warn("service withdrawn", "reason", v.reason)
		} else if v.reason == "" && before.reason != "" {
			r.log.Info("service healthy")
		}

		record.Withdrawn, record.Since = v.reason, v.since.UTC().Truncate(time.Millisecond)
		record.Fallback = v.fallback
		current, cancel := context.WithCancel(ctx)
		r.wanted.Store(&state{record, current})
		replaced()
		replaced = cancel
		checked()
	}
}

// keep joins the group again whenever the member is lost, until ctx ends. It returns the error of
// leaving.
func (r *Registration) keep(ctx context.Context) error {
	var former *Member // may still be listed
	backoff := retry.Backoff{Min: minPause, Max: maxPause}
	joined, failing := false, false

	for ctx.Err() == nil {
		s := r.wanted.Load()
		member, err := r.backend.Join(s.current, registration.Prefix+r.name, s.Address, s.Encode(), r.cfg.TTL)
		if err != nil && s.current.Err() != nil {
			continue // with the newer state
		}
		if err != nil && !joined && !r.backend.Temporary(err) {
			r.cancel(err)
			break
		}

		if err == nil {
			r.unlisted.Store(nil)
			if failing {
				r.log.Info("service registered")
			}
			if !joined {
				close(r.registered)
			}
			joined, failing = true, false

			leave(ctx, former) // only now, so that the list has no gap; if this fails, the former member expires
			began := time.Now()
			err, former = r.hold(ctx, member, s), &member
			if time.Since(began) > maxPause {
				backoff.Reset()
			}
		}
		if ctx.Err() != nil {
			break
		}

		r.unlisted.Store(&err)
		if !failing {
			r.log.Warn("service not registered; retrying", "error", err)
		}
		failing = true

		if member.Context != nil && !errors.Is(err, outcome.ErrSessionEnded) {
			leave(ctx, former) // the member was revoked, or its data is unknown
		}
		backoff.Sleep(ctx)
	}
	return leave(context.WithoutCancel(ctx), former)
}

// hold writes each new state to the member, until ctx ends or the member can no longer be used. A
// failed update also makes the member unusable, because that update could still take effect after
// the next update.
func (r *Registration) hold(ctx context.Context, member Member, s *state) error {
	for {
		select {
		case <-member.Context.Done():
			return context.Cause(member.Context)
		case <-s.current.Done():
		}
		if ctx.Err() != nil {
			return nil
		}

		s = r.wanted.Load()
		updating, cancel := late.From(ctx).WithTimeout(ctx, writeTimeout, late.Commit)
		err := member.Update(updating, s.Encode())
		cancel()
		if err != nil {
			return err
		}
	}
}

// leave removes a member, if there is one.
func leave(ctx context.Context, member *Member) error {
	if member == nil {
		return nil
	}

	ctx, cancel := late.From(ctx).WithTimeout(ctx, writeTimeout, late.Commit)
	defer cancel()
	return member.Leave(ctx)
}

// cause returns err without the operation and the outcome, which belong to an attempt in the
// background.
func cause(err error) error {
	if e, ok := errors.AsType[*outcome.Error](err); ok {
		return e.Err
	}
	return err
}

func notDone(op, name string, err error) error {
	return &outcome.Error{Op: op, Name: name, Outcome: outcome.NotDone, Err: cause(err)}
}
