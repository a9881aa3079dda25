package crash

import (
	"context"
	"errors"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// probePauses are the pauses before the attempts of a probe. A probe needs several attempts because
// a dying process may close its connections before its listener. The listener's backlog then
// accepts the first attempts.
var probePauses = [...]time.Duration{0, 2 * time.Millisecond, 10 * time.Millisecond, 50 * time.Millisecond, 200 * time.Millisecond}

// Answer is the result of a probe. The zero value means silence, or an error that proves nothing.
type Answer struct {
	Incarnation uint64 // of the process that has answered, or 0
	Refused     bool
}

// Probe calls dial until a node answers, refuses or stays silent. It blocks until then, or until ctx
// ends. hop is the scheduling delay of either side.
func Probe(ctx context.Context, hop time.Duration, dial func(context.Context) (link.Identity, error)) Answer {
	for _, pause := range probePauses {
		if !wakeup.Sleep(ctx, pause) {
			break
		}

		attempt, cancel := context.WithTimeout(ctx, timeouts.CrashProbe+late.RaftWrite*hop)
		id, err := dial(attempt)
		silent := attempt.Err() != nil
		cancel()
		if err == nil {
			return Answer{Incarnation: id.Incarnation}
		}
		if _, rejected := errors.AsType[*link.Refusal](err); link.Refused(err) || rejected || silent {
			return Answer{Refused: link.Refused(err)}
		}
	}
	return Answer{}
}
