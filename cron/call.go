package cron

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/transport"
)

const (
	// handlerPatience is how long a call waits for a node that handles the function, for example
	// while that node restarts.
	handlerPatience = 30 * time.Second
	// maxRepeats limits how often one leader repeats an at-least-once call, so that a call that
	// kills its process every time does not block the job for ever.
	maxRepeats = 10
	// maxResult and maxError limit the length of a reply and of an error in the status, in bytes.
	maxResult, maxError = 200, 4 << 10
)

// callEnd is how a call has ended.
type callEnd struct {
	Run
	// canceled is set if the leader has stopped before the call had a result.
	canceled bool
	// sent is set if the function may have run for this fire time.
	sent bool
	// remote is set if the function has run on another node, where it continues after a
	// cancellation.
	remote bool
}

// call calls the function and returns run with the result. repeated says that a former leader has
// begun the same call.
func (l *leader) call(run Run, repeated bool) callEnd {
	if repeated {
		if end, ok := l.adopt(run); ok {
			return end
		}
	}

	begun := time.Now()
	reply, err := l.attempts(run.FireTime, repeated)

	run.Ended = run.Started.Add(time.Since(begun))
	if outcome.Of(err) != outcome.NotDone {
		run.Node = reply.Peer
	}
	if repeated {
		err = outcome.AtLeast(err, outcome.Unknown)
	}
	if err != nil {
		run.Error = beginning(err.Error(), maxError)
	} else {
		run.Result = beginning(string(reply.Body[:min(len(reply.Body), maxResult)]), maxResult)
	}

	return callEnd{
		Run:      run,
		canceled: l.calls.Err() != nil && outcome.Of(err) != outcome.Done,
		sent:     outcome.Of(err) != outcome.NotDone,
		remote:   run.Node != "" && run.Node != l.owner.node.Name(),
	}
}

func beginning(text string, size int) string {
	return strings.ToValidUTF8(text[:min(len(text), size)], "")
}

// attempts calls the function until it has run. If no attempt has a result, it returns the last
// attempt that may have run the function.
func (l *leader) attempts(fireTime time.Time, repeated bool) (reply transport.Message, err error) {
	// After an interruption, the node that has failed may be the only one with the function.
	longPatience := max(handlerPatience, l.catchUp)
	giveUp := time.Now().Add(min(handlerPatience, l.timeLimit))
	if repeated {
		giveUp = time.Now().Add(longPatience)
	}

	for repeats := 0; ; {
		lastReply, lastErr := l.attempt(fireTime)
		refused := outcome.Of(lastErr) == outcome.NotDone
		if !refused || repeats == 0 {
			reply, err = lastReply, lastErr
		}

		if !refused {
			if !l.atLeastOnce || !isInterrupted(err) || repeats == maxRepeats {
				return reply, err
			}
			repeats++
			giveUp = time.Now().Add(longPatience)
		}
		if !time.Now().Before(giveUp) || !wakeup.Sleep(l.calls, retryDelay) {
			return reply, err
		}
	}
}

// attempt calls the function once, with the whole time limit.
func (l *leader) attempt(fireTime time.Time) (transport.Message, error) {
	ctx, cancel := context.WithTimeout(l.calls, l.timeLimit)
	defer cancel()

	reply, err := l.owner.node.Call(ctx, l.function, l.args, transport.WithHeader(l.header(fireTime)))
	if isInterrupted(err) && ctx.Err() == nil && reply.Peer != l.owner.node.Name() {
		return l.recoverReply(ctx, fireTime, reply, err)
	}
	return reply, err
}

// isInterrupted reports whether a call was cut short by the failure of a node, a connection, or the
// program that serves the function. A panic and the time limit are results of the function.
func isInterrupted(err error) bool {
	remote, ok := errors.AsType[*transport.RemoteError](err)
	panicked := ok && remote.Code == "panic"
	return outcome.Of(err) == outcome.Unknown && !panicked && !errors.Is(err, transport.ErrTimedOut)
}
