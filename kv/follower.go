package kv

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/kith-go/kith/internal/base/lossless"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/raft/replica"
)

// follower is what [Live] and [LiveMap] have in common.
type follower[T any] struct {
	view    *View[T]
	onError func(error) // may be nil

	stop    context.CancelFunc
	running sync.WaitGroup
}

// run calls follow in the background, and meanwhile adds problems and notices to the node's status.
func (f *follower[T]) run(ctx context.Context, problems, notices func() []string, follow func(context.Context)) {
	node := replica.ReportingOf(f.view.store.replica)
	removeProblems, removeNotices := node.AddProblems(problems), node.AddNotices(notices)

	ctx, f.stop = context.WithCancel(context.WithoutCancel(ctx))
	f.running.Go(func() {
		defer removeProblems()
		defer removeNotices()
		follow(ctx)
	})
}

func (f *follower[T]) close() {
	f.stop()
	f.running.Wait()
}

// decode returns the valid value of an entry, and the notices about it. defaults and validate may be
// nil.
func (f *follower[T]) decode(e Entry, defaults *T, validate func(T) error) (_ T, notices []string, _ error) {
	key := e.Key
	d, err := f.view.read("follow", &e, defaults)
	if err == nil && validate != nil {
		err = f.view.rejection("follow", &e, validate(d.value))
	}
	if err != nil {
		return d.value, nil, err
	}

	if d.unknown != nil {
		if names := lossless.Unknown[T](d.unknown); len(names) > 0 {
			notices = append(notices, fmt.Sprintf("the key %q has fields that the program does not know: %s; "+
				"correct their names, unless a later release reads them", key, phrase.Some(names)))
		}
	}
	if len(d.zeroed) > 0 {
		notices = append(notices, fmt.Sprintf("the key %q omits fields that are zero despite their defaults, because of omitempty or omitzero: %s; "+
			"store them, remove the option from their tags, or make them pointers", key, phrase.Some(d.zeroed)))
	}
	return d.value, notices, nil
}

// report announces that a value is rejected. err is from decode.
func (f *follower[T]) report(err error) {
	if bad, ok := errors.AsType[*DecodeError](err); ok {
		replica.ReportingOf(f.view.store.replica).Log.Warn("the program rejects the value of a key",
			"key", f.view.prefix+bad.Key, "revision", uint64(bad.Revision), "error", bad.Err)
	}
	if f.onError != nil {
		f.onError(err)
	}
}

// problem describes a rejected value for the node's status. used is the revision of the value in its
// place; if that is 0, the program uses otherwise.
func (f *follower[T]) problem(err error, used Revision, otherwise string) []string {
	bad, ok := errors.AsType[*DecodeError](err)
	if !ok {
		return nil
	}

	if used != 0 {
		otherwise = fmt.Sprint("the value of revision ", used)
	}
	reason := strings.Join(strings.Fields(bad.Err.Error()), " ") // on one line
	return []string{fmt.Sprintf("the program rejects the value of the key %q at revision %d, and uses %s: %.300s; correct or delete the key",
		f.view.prefix+bad.Key, bad.Revision, otherwise, reason)}
}
