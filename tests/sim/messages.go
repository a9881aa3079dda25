package sim

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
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

// HandleWhoami makes a node answer "whoami" with its name, the caller's name and the request's body.
func HandleWhoami(t testing.TB, n *kith.Node) {
	t.Helper()
	err := n.Handle("whoami", func(_ context.Context, r transport.Message) (transport.Message, error) {
		return transport.Message{Body: fmt.Appendf(nil, "%s for %s: %s", n.Name(), r.Peer, r.Body)}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// CheckWhoami checks the answer of peer to a request from another node.
func CheckWhoami(t testing.TB, from *kith.Node, peer string) {
	t.Helper()
	reply, err := from.Request(WithTimeout(t, time.Minute), peer, "whoami", []byte("hello"))
	want := fmt.Sprintf("%s for %s: hello", peer, from.Name())
	if err != nil || string(reply.Body) != want || reply.Peer != peer {
		t.Errorf("request from %s to %s: got %q from %s, %v; want %q", from.Name(), peer, reply.Body, reply.Peer, err, want)
	}
}

// CheckAllRequests calls [CheckWhoami] for all pairs of running nodes. Call [HandleWhoami] first.
func CheckAllRequests(t testing.TB, c *kithtest.Cluster) {
	t.Helper()
	for _, from := range c.Nodes() {
		for _, to := range c.Nodes() {
			CheckWhoami(t, from, to.Name())
		}
	}
}
