package jobs

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"reflect"
	"strconv"

	"github.com/kith-go/kith/internal/base/lossless"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/kv"
)

// Job is one run of a job. Do not use it after your function has returned.
type Job[T any] struct {
	// ID is the job's [ID], or the one that Add has generated.
	ID string
	// Args are the job's arguments.
	Args T
	// Attempt is 1 plus the number of runs that have failed or have lost their worker.
	Attempt int
	// Token is higher than in all earlier runs of the job. Pass it to other stores as a fencing token.
	Token kv.Revision
	// Txn is committed together with the job's success, so it takes effect once. It is dropped if the
	// function fails, or if the run has lost the job. If one of your conditions does not hold, the run
	// has failed. While the cluster's quota refuses Txn, the success waits. A job whose Txn has an Else
	// is set aside.
	Txn *kv.Transaction

	fence kv.Condition
}

// Fence returns a condition that holds while the job belongs to this run. Use it for writes before
// the job's end, such as its progress.
func (j *Job[T]) Fence() kv.Condition { return j.fence }

// Worker returns a worker that runs up to slots jobs at a time. Pass it to the method Work of package
// replica, or call [Worker.Run].
//
// The context of fn ends when the job is canceled, and before another worker can get the job. If fn
// returns an error or panics, the job runs again after a pause, unless the error wraps [ErrGiveUp].
func (q *Queue[T]) Worker(slots int, fn func(ctx context.Context, job *Job[T]) error) *Worker {
	w := newWorker(q.base, slots)
	w.argsType = typeHash(reflect.TypeFor[T]())
	if fn == nil {
		w.invalid = errors.New("the function is nil")
	}

	w.call = func(ctx context.Context, r *run) error {
		args, mayHaveUnknown, err := lossless.Decode[T](r.job.Args)
		if err != nil {
			return fmt.Errorf("the arguments cannot be decoded: %w", err)
		}
		if mayHaveUnknown {
			if fields := lossless.Unknown[T](r.job.Args); len(fields) > 0 {
				return &unknownFieldError{fields, w.argsType}
			}
		}

		job := &Job[T]{ID: r.job.ID, Args: args, Attempt: r.attempt(), Token: r.token, Txn: kv.Txn(), fence: r.fence()}
		err = fn(ctx, job)
		r.txn = job.Txn

		// The methods of an error are user code too, so call them here, where a panic is recovered.
		if err != nil && !errors.Is(err, ErrGiveUp) {
			return errors.New(err.Error())
		}
		return err
	}
	return w
}

// unknownFieldError is the result of a run that did not begin, because its worker is too old.
type unknownFieldError struct {
	fields   []string
	argsType string
}

func (e *unknownFieldError) Error() string {
	return "the arguments have a field that the worker does not know: " + phrase.Some(e.fields)
}

// typeHash returns a short text that differs for types that know different fields.
func typeHash(t reflect.Type) string {
	h := fnv.New64a()
	writeType(h, t, make(map[reflect.Type]bool))
	return strconv.FormatUint(h.Sum64(), 36)
}

func writeType(w io.Writer, t reflect.Type, seen map[reflect.Type]bool) {
	fmt.Fprint(w, t.Kind(), " ", t.Name(), " ", reflect.PointerTo(t).NumMethod())
	if seen[t] {
		return
	}
	seen[t] = true

	switch t.Kind() {
	case reflect.Array, reflect.Map, reflect.Pointer, reflect.Slice:
		writeType(w, t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if f.IsExported() || f.Anonymous {
				fmt.Fprintf(w, "{%s %q ", f.Name, f.Tag.Get("json"))
				writeType(w, f.Type, seen)
				fmt.Fprint(w, "}")
			}
		}
	}
}
