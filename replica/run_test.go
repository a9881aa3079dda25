package replica_test

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/replica"
	"github.com/kith-go/kith/transport"
)

// Peers send as soon as the node's port is open, and the set-up may open a database first.
func TestMessageBeforeItsHandler(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("STATE_DIRECTORY", dir)
	cfg := replica.Config{Node: kith.Config{Standalone: true, PeersPath: filepath.Join(dir, "missing.json")}}

	ctx, stop := context.WithTimeout(t.Context(), wait.Patience)
	defer stop()
	handled := make(chan struct{})

	err := replica.Run(ctx, cfg, func(ctx context.Context, r *replica.Replica) error {
		node := r.Node()
		if err := node.Send(ctx, node.Name(), "event", nil); err != nil {
			return err
		}
		if _, err := node.Request(ctx, node.Name(), "kith.ping", nil); err != nil { // the message has arrived
			return err
		}

		err := node.Handle("event", func(context.Context, transport.Message) (transport.Message, error) {
			close(handled)
			stop()
			return transport.Message{}, nil
		})
		if err != nil {
			return err
		}
		return r.Wait()
	})

	select {
	case <-handled:
	default:
		t.Error("the message is lost")
	}
	if err != nil {
		t.Error(err)
	}
}
