package replica_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/node/setup/apidir"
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

// A node starts on a full disk, so its replica must too. Here a directory is in the way of a file.
func TestFilesOfAPICannotBeWritten(t *testing.T) {
	for _, file := range []string{apidir.TokenFile, "http.json", "http.url"} {
		t.Run(file, func(t *testing.T) {
			dir := t.TempDir()
			t.Setenv("STATE_DIRECTORY", dir)
			cfg := replica.Config{Node: kith.Config{Standalone: true, PeersPath: filepath.Join(dir, "missing.json"), Dir: dir}}

			run := func(setUp func() error) error {
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				return replica.Run(ctx, cfg, func(_ context.Context, r *replica.Replica) error {
					if err := setUp(); err != nil {
						return err
					}
					stop()
					return r.Wait()
				})
			}
			block := func() error {
				path := filepath.Join(dir, file)
				if err := os.RemoveAll(path); err != nil {
					return err
				}
				return os.MkdirAll(filepath.Join(path, "in the way"), 0o700)
			}

			if err := run(block); err != nil {
				t.Fatal(err)
			}
			if err := run(func() error { return nil }); err != nil {
				t.Errorf("the restart failed: %v", err)
			}

			cfg.API.Addr = "127.0.0.1:0"
			if err := run(func() error { return nil }); err == nil {
				t.Error("it started without the port that Config.API names")
			}
		})
	}
}
