package peerlist

import (
	"context"
	"time"

	"github.com/kith-go/kith/internal/wakeup"
)

// recheckPause is the time between two requests while a server's peers differ from the agreed ones.
const recheckPause = 15 * time.Second

// latestAnswer returns the server's answer to the last request, and false if there is none. The
// copy on disk is never an answer.
func (r *Reconciler) latestAnswer() (answer, bool) {
	for {
		state, list := r.server.State(), r.server.Current()
		if r.server.State().LastSuccess.Equal(state.LastSuccess) { // else list may be a later one
			return answer{list, state.LastSuccess}, state.Failures == 0 && !state.LastSuccess.IsZero()
		}
	}
}

// recheck asks the server again soon after each difference, so that a wrong answer is corrected and
// a right one confirmed. It also passes on answers that repeat the list, which Source.Follow does
// not. It blocks until ctx ends.
func (r *Reconciler) recheck(ctx context.Context) {
	for wakeup.Sleep(ctx, recheckPause) {
		select {
		case <-r.differs:
			if state := r.server.State(); state.Failures == 0 { // else Syncer.Run decides when to ask
				_ = r.server.Once(ctx) // Source.Follow reports a failure
			}
		default:
		}

		r.mu.Lock()
		differs := len(r.compared.differences) > 0
		r.mu.Unlock()
		if differs {
			r.wake()
		}
	}
}
