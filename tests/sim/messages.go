package sim

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/transport"
)

// StartHandler returns when work has begun in a handler of the node.
func StartHandler(t *testing.T, n *kith.Node, subject string, work func(context.Context)) {
	begun := make(chan struct{})
	Must(t, n.Handle(subject, func(ctx context.Context, m transport.Message) (transport.Message, error) {
		close(begun)
		work(ctx)
		return m, nil
	}))
	Must(t, n.Send(t.Context(), n.Name(), subject, nil))
	<-begun
}

// SendToMembers sends notices from a node to the member called name as long as Members shows that it
// runs. It returns how many Send has accepted, and an error if a Send has blocked.
func SendToMembers(ctx context.Context, from *kith.Node, name string) (accepted int64, err error) {
	for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		m, _ := membership.View{Members: from.Members()}.Find(name)
		if m.Status != membership.StatusAlive && m.Status != membership.StatusLeaving {
			break
		}

		sending, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := from.Send(sending, name, "notice", nil)
		cancel()
		if err == nil {
			accepted++
		} else if !errors.Is(err, transport.ErrNoPeer) { // it has retired
			return accepted, fmt.Errorf("while %s is %v: %w", name, m.Status, err)
		}
	}
	return accepted, nil
}
