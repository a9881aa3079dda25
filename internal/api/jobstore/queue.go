package jobstore

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	json "encoding/json/v2"
	"errors"
	"fmt"
	"math"
	"time"
	"uuid"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
)

// Package jobs exports and describes these errors.
var (
	ErrExists   = errors.New("jobs: the ID exists")
	ErrFull     = errors.New("jobs: the queue is full")
	ErrNotFound = errors.New("jobs: no such job")
	ErrEnded    = errors.New("jobs: the job has ended")
)

// Queue reads and changes the jobs of one queue. It is safe for concurrent use. Methods with a
// context block and fail as the calls of package kv do.
type Queue struct {
	Keys
	// Err says why the queue is invalid, and is nil otherwise. All calls fail with it.
	Err error

	replica  replica.Replica
	store    *kv.Store
	settings *Settings
}

// Open returns the queue with this name. Without settings, it uses the last leader's.
func Open(r replica.Replica, store *kv.Store, name string, settings *Settings) *Queue {
	return &Queue{Keys: KeysOf(name), Err: CheckName(name), replica: r, store: store, settings: settings}
}

// Addition is a new job.
type Addition struct {
	ID    *string // nil for a generated ID
	Args  []byte  // valid JSON
	Delay time.Duration
	Limit *Limit // nil for none
}

// Limit lets a job start only while fewer than N jobs with this key run.
type Limit struct {
	Key string
	N   int
}

// LimitOf returns the limit in a request whose zero values mean that it has none.
func LimitOf(key string, n int) *Limit {
	if key == "" && n == 0 {
		return nil
	}
	return &Limit{key, n}
}

// CheckArgs returns an error unless arguments from outside the program are one JSON value, which every
// decoder reads alike.
func CheckArgs(args []byte) error {
	if len(args) == 0 {
		return fmt.Errorf("%w: the job has no arguments; pass {} or null if it needs none", kv.ErrInvalid)
	}
	if err := json.Unmarshal(args, new(jsontext.Value)); err != nil {
		return fmt.Errorf("%w: the arguments are not JSON: %w", kv.ErrInvalid, err)
	}
	return nil
}

func (a Addition) check() error {
	if a.ID != nil {
		if err := checkText("the ID", *a.ID, maxText); err != nil {
			return err
		}
	}
	if a.Limit == nil {
		return nil
	}
	if a.Limit.N < 1 {
		return fmt.Errorf("%w: the limit of the key %q is %d, and must be at least 1", kv.ErrInvalid, a.Limit.Key, a.Limit.N)
	}
	return checkText("the key of the limit", a.Limit.Key, maxText)
}

// room is the use of a queue's limit.
type room struct{ limit, records, kept, needed int64 }

func (r room) error() error {
	remedy := ""
	if r.kept > r.records {
		remedy = "; raise it, or lower Options.Remember"
	}
	return fmt.Errorf("%w: its jobs use %s and its outcomes %s, the job needs %s, and the limit MaxBytes is %s%s",
		ErrFull, phrase.Size(r.records), phrase.Size(r.kept), phrase.Size(r.needed), phrase.Size(r.limit), remedy)
}

// Add stores a job, and returns its ID. It also returns the ID with an error whose outcome is unknown.
func (q *Queue) Add(ctx context.Context, a Addition) (id string, err error) {
	fail := func(err error) error { return outcome.With("add job to", q.Name(), err, outcome.NotDone) }
	if q.replica.View(func(*state.Machine) {}) != nil { // the limit depends on the state
		if err := q.replica.Barrier(ctx); err != nil {
			return "", fail(err)
		}
	}

	txn := kv.Txn()
	id, room, err := q.add(txn, a, false)
	if err != nil {
		return "", fail(err)
	}
	result, err := q.store.Commit(ctx, txn)
	if bound, ok := errors.AsType[*kv.BoundError](err); ok {
		room.records = bound.Value
		return "", fail(room.error())
	}
	if err == nil && !result.Succeeded {
		err = fmt.Errorf("%w: %q", ErrExists, id)
	}
	return id, fail(err)
}

// AddTo adds a job to txn, and returns its ID. After an error, txn is unchanged. It does not block.
func (q *Queue) AddTo(txn *kv.Transaction, a Addition) (id string, err error) {
	id, _, err = q.add(txn, a, true)
	return id, outcome.With("add job to", q.Name(), err, outcome.NotDone)
}

func (q *Queue) add(txn *kv.Transaction, a Addition, checkRoom bool) (id string, _ room, _ error) {
	if err := cmp.Or(q.Err, a.check()); err != nil {
		return "", room{}, err
	}
	if txn == nil {
		return "", room{}, fmt.Errorf("%w: the transaction is nil", kv.ErrInvalid)
	}
	if a.ID != nil {
		id = *a.ID
	} else {
		id = uuid.NewV7().String() // ascending, so the jobs of one transaction keep their order
	}
	header := Header{Due: time.Now().Add(max(a.Delay, 0)).UnixMilli(), Named: a.ID != nil}
	if a.Limit != nil {
		header.Key, header.Limit = a.Limit.Key, a.Limit.N
	}
	value := Record{header, a.Args}.encode(math.MaxInt)

	var f facts
	r := room{needed: q.cost(id, value)}
	look := func(m *state.Machine) { f, r.records = q.factsIn(m), q.recordBytes(m) }
	if q.replica.View(look) != nil { // before the node has a state, the default limits apply
		look(state.New())
	}
	r.limit, r.kept = f.maxBytes(), f.outcomes

	if most := int(f.limits.GetValueBytes()) - headerRoom - (len(value) - len(a.Args)); len(a.Args) > most {
		return "", r, fmt.Errorf("%w: the arguments have %d bytes, and the limit value_bytes leaves room for %d",
			kv.ErrTooLarge, len(a.Args), most)
	}
	if checkRoom && r.records+r.kept+r.needed > r.limit {
		return "", r, r.error()
	}

	absent := kv.IfAbsent()
	txn.If(absent.Of(q.Job(id)), absent.Of(q.Aside(id)), absent.Of(q.Done(id)))
	txn.Then(kv.OpAdd(q.Bytes(), r.needed, kv.AtMost(r.limit-r.kept)), kv.OpSet(q.Job(id), value))
	if a.Delay > 0 {
		txn.Then(kv.OpSet(q.Wait(id), nil, kv.TTL(a.Delay)))
	}
	return id, r, nil
}

// Cancel ends a job that waits, runs or was set aside. Canceling it again changes nothing.
func (q *Queue) Cancel(ctx context.Context, id string) error {
	return q.change(ctx, "cancel job", id, func(e *Edit, job Entry, s kithtype.JobState) error {
		switch s {
		case kithtype.JobSucceeded:
			return fmt.Errorf("%w: %s", ErrEnded, s)
		case kithtype.JobCanceled:
		default:
			e.End(job, kithtype.JobCanceled)
			e.Txn.Then(kv.OpDelete(q.Wait(id)))
		}
		return nil
	})
}

// Retry returns a job that was set aside to the end of the queue, or ends the delay of a job. It
// changes nothing for a job that waits or runs.
func (q *Queue) Retry(ctx context.Context, id string) error {
	return q.change(ctx, "retry job", id, func(e *Edit, job Entry, s kithtype.JobState) error {
		switch s {
		case kithtype.JobSucceeded, kithtype.JobCanceled:
			return fmt.Errorf("%w: %s", ErrEnded, s)
		case kithtype.JobSetAside:
			e.revive(job)
		case kithtype.JobDelayed:
			job.Due = time.Now().UnixMilli()
			e.Requeue(job, 0)
			e.Txn.If(kv.IfExists().Of(q.Wait(id))).Then(kv.OpDelete(q.Wait(id)))
		}
		return nil
	})
}

// change reads a job and commits what edit makes of it, until the job has not changed in between.
func (q *Queue) change(ctx context.Context, op, id string, edit func(*Edit, Entry, kithtype.JobState) error) error {
	for {
		var job Entry
		var s kithtype.JobState
		err := q.Read(ctx, func(m *state.Machine) { job, s = q.lookUp(m, id) })
		e := q.Edit(kv.Txn())
		if err == nil && s == "" {
			err = q.notFound()
		}
		if err == nil {
			err = edit(e, job, s)
		}
		if _, ops, _ := e.Txn.Len(); err != nil || ops == 0 {
			return outcome.With(op, id, err, outcome.NotDone)
		}

		e.Txn.Then(Borrow())
		if result, err := e.Commit(ctx); err != nil || result.Succeeded {
			return outcome.With(op, id, err, outcome.Unknown)
		}
	}
}

func (k Keys) notFound() error {
	return fmt.Errorf("%w in the queue %q; it was never added, or its outcome has expired", ErrNotFound, k.Name())
}

// Read calls fn with a state that has all acknowledged changes.
func (q *Queue) Read(ctx context.Context, fn func(*state.Machine)) error {
	if q.Err != nil {
		return q.Err
	}
	if err := q.replica.Barrier(ctx); err != nil {
		return err
	}
	return replica.Read(ctx, q.replica, fn)
}

// Get describes a job.
func (q *Queue) Get(ctx context.Context, id string) (job kithtype.Job, err error) {
	var absent error
	err = q.Read(ctx, func(m *state.Machine) { job, absent = q.Find(m, id) })
	return job, outcome.With("get job", id, cmp.Or(err, absent), outcome.NotDone)
}

// Await blocks until a job has ended or was set aside, and describes it.
func (q *Queue) Await(ctx context.Context, id string) (kithtype.Job, error) {
	changed, cancel := replica.SubscribeName(q.replica, q.Job(id))
	defer cancel()

	var job kithtype.Job
	var absent error
	look := func(m *state.Machine) { job, absent = q.Find(m, id) }
	err := q.Read(ctx, look)
	for err == nil {
		switch job.State {
		case "":
			return job, outcome.With("wait for job", id, absent, outcome.NotDone)
		case kithtype.JobSucceeded, kithtype.JobCanceled, kithtype.JobSetAside:
			return job, nil
		}
		if _, err = replica.Wait(ctx, q.replica, changed); err == nil {
			err = replica.Follow(ctx, q.replica, changed, func() error { return q.replica.View(look) })
		}
	}
	return job, outcome.With("wait for job", id, err, outcome.NotDone)
}
