package duty

import (
	"errors"
	"iter"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/net/httpstream"
	"github.com/kith-go/kith/transport"
)

// Attempt says for which duty a node has opened a stream, and to which holder.
type Attempt struct {
	ID     ID
	Holder string
}

// Misses is the set of attempts whose last try got no answer. The node's monitor repeats them, and
// reports the attempts that stay unanswered. The zero value is ready, and safe for concurrent use.
type Misses struct{ set sync.Map }

// Record notes the result of an attempt. A refusal is an answer, too.
func (m *Misses) Record(a Attempt, err error) {
	_, refused := errors.AsType[*transport.RemoteError](err)
	if err == nil || refused || errors.Is(err, transport.ErrNoHandler) || errors.Is(err, httpstream.ErrStopping) {
		m.Forget(a)
	} else {
		m.set.LoadOrStore(a, time.Now())
	}
}

// Forget removes an attempt.
func (m *Misses) Forget(a Attempt) { m.set.Delete(a) }

// All yields the attempts in no order, each with the time since which it has had no answer.
// The loop may call the other methods.
func (m *Misses) All() iter.Seq2[Attempt, time.Time] {
	return func(yield func(Attempt, time.Time) bool) {
		m.set.Range(func(a, since any) bool { return yield(a.(Attempt), since.(time.Time)) })
	}
}
