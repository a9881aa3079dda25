package impatient

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"runtime/debug"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/testutil/wait"
)

const (
	// patience is how long even a patient caller waits. It outlasts a takeover.
	patience = 30 * time.Second
	// aWhile is how long handlers work and rivals hold a lock, so that callers give up during a wait.
	aWhile = 4 * packetDelay
)

// call is a row of a table. run passes c.ctx() to the call under test, and returns its error. All
// other steps use c.patient. It gives up what it has got, but never cleans up after a failed call.
type call struct {
	name string
	run  func(c *caller) error
}

// caller is one run of a call at one replica.
type caller struct {
	*replica
	id      string // unique; the name of its keys, locks and effects
	what    string // the call, the node and the moment
	patient context.Context

	moment    moment
	impatient checkedContext
	began     time.Time // when ctx was first called
	extent    *extent   // set by finish
	stopTimer func()
	others    sync.WaitGroup
}

// try runs a call that is given up at a moment.
func (s *site) try(call call, replica int, m moment) (extent, error) {
	patient, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()

	c := &caller{replica: s.replicas[replica].Load(), patient: patient, moment: m, stopTimer: func() {}}
	c.what = fmt.Sprintf("%s at %s, %s", call.name, c.Name(), m.name)
	c.id = s.ledger.newID(c.what)
	c.impatient.Context, c.impatient.end = context.WithCancelCause(context.Background())
	context.AfterFunc(patient, c.giveUp) // a child would have the deadline

	defer time.AfterFunc(patience+wait.Patience, func() {
		debug.SetTraceback("all")
		panic(c.what + ": the call hangs")
	}).Stop()

	err := recoverStep(func() error { return call.run(c) })
	c.finish()
	c.stopTimer()
	c.giveUp()
	c.others.Wait()

	if _, step := err.(failedStep); s.strict && err != nil && (step || m.name == never.name) {
		c.errorf("%v", err)
	}
	if s.strict && patient.Err() != nil {
		c.errorf("has taken more than %v", patience)
	}
	return *c.extent, err
}

// measure repeats each call with patience until it succeeds, and records its extent.
func (s *site) measure(calls []call) {
	for i, call := range calls {
		wait.NoError(s.t, func() (err error) {
			if s.usual[call.name], err = s.try(call, i%len(s.replicas), never); err != nil && !s.strict {
				return fmt.Errorf("%s: %w", call.name, err)
			}
			return nil
		})
	}
}

// ctx returns the context that ends at the caller's moment. Its time begins at the first call.
func (c *caller) ctx() context.Context {
	if c.began.IsZero() {
		c.began, c.stopTimer = time.Now(), c.moment.arrange(&c.impatient)
	}
	return &c.impatient
}

// finish marks the end of the call under test, so that later steps do not count for its extent.
func (c *caller) finish() {
	if c.extent == nil {
		c.ctx()
		c.extent = &extent{time.Since(c.began), c.impatient.checks.Load()}
	}
}

// undo gives up what a call has acquired, unless it has failed.
func (c *caller) undo(err error, release func(context.Context) error) error {
	if c.finish(); err == nil {
		check(release(c.patient))
	}
	return err
}

// giveUp ends ctx now. It ends the calls that run until then.
func (c *caller) giveUp() { c.impatient.end(nil) }

// beside runs the call of another, patient caller after a delay. It must not suffer from this one.
func (c *caller) beside(delay time.Duration, call func(context.Context) error) {
	c.others.Go(func() {
		time.Sleep(delay)
		if err := call(c.patient); err != nil && c.strict {
			c.errorf("another caller has failed: %v", err)
		}
	})
}

func (c *caller) errorf(format string, args ...any) {
	c.t.Errorf("%s: %s", c.what, fmt.Sprintf(format, args...))
}

// body returns a message whose handler counts an effect of this call.
func (c *caller) body() []byte { return []byte(c.id) }

// largeBody is a body that needs several packets, and more than the first window of a stream.
func (c *caller) largeBody() []byte { return bytes.Repeat(c.body(), 100<<10/idLength) }

// echoed checks that a call has got its own reply, and claims its outcome.
func (c *caller) echoed(sent, reply []byte, err error) error {
	if err == nil && !bytes.Equal(sent, reply) {
		c.errorf("sent %d bytes %.20q, and got %d bytes %.20q", len(sent), sent, len(reply), reply)
	}
	return c.claim(err)
}

// failedStep is the error of a step that prepares the call under test. That is expected while nodes
// restart.
type failedStep struct{ error }

// must ends the run of a call if a preparing step has failed.
func must[T any](value T, err error) T {
	check(err)
	return value
}

// check is must for a step without a value.
func check(err error) {
	if err != nil {
		panic(failedStep{err})
	}
}

func recoverStep(run func() error) (err error) {
	defer func() {
		switch v := recover().(type) {
		case nil:
		case failedStep:
			err = v
		default:
			panic(v)
		}
	}()
	return run()
}

func errOf[T any](_ T, err error) error          { return err }
func errOf2[T, U any](_ T, _ U, err error) error { return err }

// all reads a sequence to its end or first error.
func all[T any](seq iter.Seq2[T, error]) error {
	for _, err := range seq {
		if err != nil {
			return err
		}
	}
	return nil
}

// follow reads a watch that ends only with c.ctx(). It gives up after the first element.
func follow[T any](c *caller, watch iter.Seq2[T, error]) error {
	result := context.Canceled
	for _, err := range watch {
		if result != nil {
			result = err
		}
		c.giveUp()
	}
	return result
}
