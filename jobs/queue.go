package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/api/jobstore"
	"github.com/kith-go/kith/internal/base/lossless"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/remote"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/transport"
)

const (
	defaultFailures = 20
	// maxRemember leaves room in a time.Duration for the counters that outlast the outcomes.
	maxRemember = 100 * 365 * 24 * time.Hour
)

// Errors of this package. Calls also return the errors of package kv, and kith.OutcomeOf reports
// whether a call took effect.
var (
	// ErrExists is returned by Add for an [ID] that the queue has or remembers.
	ErrExists = jobstore.ErrExists
	// ErrFull is returned by Add and AddTo if the queue has reached [Options].MaxBytes.
	ErrFull = jobstore.ErrFull
	// ErrNotFound is returned for a job that was never added, or whose outcome has expired.
	ErrNotFound = jobstore.ErrNotFound
	// ErrEnded is returned by Cancel for a job that has succeeded, and by Retry for a job that has
	// succeeded or was canceled.
	ErrEnded = jobstore.ErrEnded
	// ErrCanceled is returned by Wait for a job that was canceled. It is also the cause with which
	// the context of that job ends.
	ErrCanceled = errors.New("jobs: the job was canceled")
	// ErrSetAside is returned by Wait for a job that was set aside, together with its last error.
	ErrSetAside = errors.New("jobs: the job was set aside")
	// ErrGiveUp sets a job aside at once, if the error of its function wraps it.
	ErrGiveUp = errors.New("jobs: given up")
)

// Node is what this package uses of a *kith.Node.
type Node interface {
	Name() string
	Context() context.Context
	KV() *kv.Store
	Group(name string, options ...group.Option) *group.Group
	Members() []membership.Member
	Handle(subject string, fn transport.Handler, opts ...transport.HandleOption) error
	Unhandle(subject string)
	Sys() remote.Replica
	Duties() *duty.Host
}

// Options are the settings of a queue. Pass the same options on all nodes. The zero value is valid.
type Options struct {
	// Failures is how often a job may fail before it is set aside. Zero means 20, which takes about
	// six hours.
	Failures int
	// MaxBytes limits the size of the queue, including the jobs that were set aside and the outcomes
	// that it remembers. A job counts about 500 bytes plus its arguments, and an outcome about 230.
	// Zero means an eighth of the cluster's quota, which is 128 MiB by default.
	MaxBytes int64
	// Remember is how long the queue keeps the outcome of a job with an [ID], and refuses that ID,
	// after the job has succeeded or was canceled. Zero means an hour. The time holds even if the
	// outcomes fill the queue. The outcome of a job without an ID lasts a minute at most, or five
	// seconds if the job ends while outcomes take half of MaxBytes.
	Remember time.Duration
}

// Queue holds jobs whose arguments have the type T. Use [New] to get one. It is safe for concurrent
// use.
type Queue[T any] struct{ base *queue }

// queue is the part of a Queue that does not depend on the type of the arguments.
type queue struct {
	*jobstore.Queue
	node     Node
	log      *slog.Logger
	settings jobstore.Settings
	failures int
}

// New returns the queue with this name, which the whole cluster shares. It does not block, and starts
// nothing. A name has up to 100 bytes, and no slash. If the name or an option is invalid, all calls
// fail with kv.ErrInvalid or kv.ErrTooLarge.
func New[T any](node Node, name string, o Options) *Queue[T] {
	settings := jobstore.Settings{MaxBytes: o.MaxBytes, RememberMs: min(o.Remember, maxRemember).Milliseconds()}
	if o.Remember > 0 {
		settings.RememberMs = max(settings.RememberMs, 1)
	}
	stored := jobstore.Open(node.Sys(), node.KV(), name, &settings)
	if o.Failures < 0 || o.MaxBytes < 0 || o.Remember < 0 {
		stored.Err = fmt.Errorf("%w: an option of the queue is negative: %+v", kv.ErrInvalid, o)
	}

	return &Queue[T]{&queue{
		Queue:    stored,
		node:     node,
		log:      node.Duties().Log.With("queue", name),
		settings: settings,
		failures: cmp.Or(o.Failures, defaultFailures),
	}}
}

// Option is an option of Add and AddTo. Nil means no option.
type Option func(*addition)

type addition struct{ job jobstore.Addition }

// ID names a job, so that it is added once: the queue refuses the ID until [Options].Remember has
// passed after the job's end. Use it if you retry Add after an unknown outcome. An ID has 1 to 256
// bytes.
func ID(id string) Option { return func(a *addition) { a.job.ID = &id } }

// Delay keeps a job from starting for at least d, by the clock of kv.TTL.
func Delay(d time.Duration) Option { return func(a *addition) { a.job.Delay = d } }

// Limit lets a job start only while fewer than n jobs of its queue with this key run, on all workers
// together. Jobs with other keys pass it meanwhile. The key has 1 to 256 bytes, and n is at least 1.
func Limit(key string, n int) Option {
	return func(a *addition) { a.job.Limit = &jobstore.Limit{Key: key, N: n} }
}

// Add stores a job, and returns its ID. It blocks until a majority has the job on disk, or until ctx
// or the node ends. Errors are [ErrExists], [ErrFull], kv.ErrInvalid for arguments that JSON would
// change, and those of kv's Store.Commit.
func (q *Queue[T]) Add(ctx context.Context, args T, options ...Option) (id string, err error) {
	a, err := q.newAddition(args, options)
	if err != nil {
		return "", err
	}
	return q.base.Add(ctx, a)
}

// AddTo makes a job part of your transaction, and returns its ID. It does not block. After an
// error, txn is unchanged. The job takes three of the transaction's conditions and up to three of its
// operations, so by default one transaction can add 42 jobs.
//
// If the [ID] exists, a condition fails, so your own writes do not happen twice either. If the queue
// is full, AddTo returns [ErrFull]. If it fills up afterwards, Commit returns a *kv.BoundError for the
// key kith/jobs/NAME/bytes. If one transaction adds an ID twice, the result is one job, with the later
// arguments.
func (q *Queue[T]) AddTo(txn *kv.Transaction, args T, options ...Option) (id string, err error) {
	a, err := q.newAddition(args, options)
	if err != nil {
		return "", err
	}
	return q.base.AddTo(txn, a)
}

func (q *Queue[T]) newAddition(args T, options []Option) (jobstore.Addition, error) {
	encoded, err := lossless.Encode(0, "args", &args)
	if err != nil {
		err = fmt.Errorf("%w: %w", kv.ErrInvalid, err)
		return jobstore.Addition{}, outcome.Exactly("add job to", q.base.Name(), err, outcome.NotDone)
	}

	a := addition{jobstore.Addition{Args: encoded.Data}}
	for _, option := range options {
		if option != nil {
			option(&a)
		}
	}
	return a.job, nil
}

// Wait blocks until a job has ended, or until ctx or the node ends. It returns nil if the job has
// succeeded, and otherwise [ErrSetAside] or [ErrCanceled]. You can call it on any node, and after the
// job's end, for as long as [Options].Remember says. Later the error is [ErrNotFound].
func (q *Queue[T]) Wait(ctx context.Context, id string) error {
	job, err := q.base.Await(ctx, id)
	switch {
	case err != nil:
		return err
	case job.State == kithtype.JobSetAside:
		err = fmt.Errorf("%w: %s", ErrSetAside, job.Error)
	case job.State == kithtype.JobCanceled:
		err = ErrCanceled
	}
	return outcome.With("wait for job", id, err, outcome.NotDone)
}

// Get describes a job, or returns [ErrNotFound]. It blocks as kv's Store.Get does.
func (q *Queue[T]) Get(ctx context.Context, id string) (kithtype.Job, error) {
	return q.base.Get(ctx, id)
}

// Cancel ends a job that waits, runs or was set aside. From then on, its [Job.Txn] cannot take effect.
// The context of a running job ends shortly afterwards, and the job keeps its slot until its function
// returns. Cancel blocks as Add does. Errors are [ErrNotFound], [ErrEnded] and those of Store.Commit.
func (q *Queue[T]) Cancel(ctx context.Context, id string) error { return q.base.Cancel(ctx, id) }

// Retry returns a job that was set aside to the end of the queue, with no failures. For a delayed job,
// it ends the delay. For a job that waits or runs, it does nothing. It blocks and fails as Cancel does.
func (q *Queue[T]) Retry(ctx context.Context, id string) error { return q.base.Retry(ctx, id) }
