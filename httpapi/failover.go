package httpapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// A client that knows other agents sends the header X-Leader-Within. If this agent is unlikely to
// complete such a request, it refuses the request at once, so that the client can try another
// agent. If this agent proposed the change to Raft instead, the outcome would be unknown, and the
// client could not safely retry.

// errCannotCommit means that changes through this node do not complete, although it has a leader.
var errCannotCommit = errors.New("this agent cannot complete writes")

// leaderWithin returns the duration in the header X-Leader-Within of r. It reports false if there
// is no valid header, which means that the client has no other agent.
func leaderWithin(r *http.Request) (time.Duration, bool) {
	ms, err := strconv.ParseUint(r.Header.Get(httpwire.LeaderHeader), 10, 31)
	return time.Duration(ms) * time.Millisecond, err == nil
}

// checkFit returns an error if the client of r should use another agent. It blocks for at most the
// time in the header.
func (h *Handler) checkFit(r *http.Request) error {
	within, ok := leaderWithin(r)
	if !ok {
		return nil
	}

	s := h.node.Sys().Status() // cheaper than Node.Status, which also examines all shards
	if err := commitError(s.WriteWait, s.DiskFull); err != nil && changesState(r) {
		return err
	}
	if s.Leader != "" && s.Behind == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(r.Context(), within)
	defer cancel()
	return h.node.Sys().Barrier(ctx)
}

// changesState reports whether r always needs a write. Renewals of sessions need no write, and
// neither do messages.
func changesState(r *http.Request) bool {
	segment, _ := cutPath(r.URL.Path)
	return isChange(r) && slices.Contains([]string{"data", "txn", "watches", "locks", "groups"}, segment)
}

// commitError takes two fields of a node's status, and returns why that node cannot complete a
// write, or nil if it can.
func commitError(writeWait time.Duration, diskFull bool) error {
	switch {
	case diskFull:
		return refuse(http.StatusServiceUnavailable, "%w: its disk is full", errCannotCommit)
	case writeWait > 0:
		const format = "%w: none was committed for %v"
		return refuse(http.StatusServiceUnavailable, format, errCannotCommit, writeWait.Round(time.Second))
	}
	return nil
}

// whileWritesCommit guards the write that adds a slot to the queue of a lock or group. The argument
// member is the slot's name. The returned context ends if this agent cannot commit that write.
// Without this guard, a request for a lock would then wait for ever, because it has no time limit.
// If the client has no other agent, whileWritesCommit returns ctx unchanged.
func (q *queueRequest) whileWritesCommit(ctx context.Context, r *http.Request, member string) (context.Context, context.CancelFunc) {
	if _, ok := leaderWithin(r); !ok {
		return ctx, func() {}
	}

	ctx, cancel := context.WithCancelCause(ctx)
	var checking sync.WaitGroup
	checking.Go(func() {
		for wakeup.Sleep(ctx, time.Second) && !q.slots.Has(member) {
			s := q.node.Sys().Status()
			if err := commitError(s.WriteWait, s.DiskFull); err != nil {
				cancel(err)
			}
		}
	})

	return ctx, func() {
		cancel(nil)
		checking.Wait()
	}
}
