package replica_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/notify"
	"github.com/kith-go/kith/replica"
)

func TestSystemd(t *testing.T) {
	systemd := notify.Listen(t)
	p := launch(t, "idle", 3, systemd.Env(), "WATCHDOG_USEC=60000000")
	for _, text := range []string{"READY=1", "WATCHDOG=1", "STATUS=not ready: the cluster is not complete yet"} {
		systemd.Await(t, text)
	}

	p.Signal(syscall.SIGTERM)
	wantExit(t, p, 0)
	systemd.Await(t, "STATUS=stopped")
	if _, stop, _ := strings.Cut(systemd.String(), "STOPPING=1"); !strings.Contains(stop, "EXTEND_TIMEOUT_USEC=") {
		t.Errorf("the stop has not extended its time limit:\n%s", systemd)
	}
}

func TestSystemdWaitsForSetUp(t *testing.T) {
	systemd := notify.Listen(t)
	launch(t, "set-up waits for the cluster", 3, systemd.Env())
	if systemd.Await(t, "STATUS=setting up; not ready"); systemd.Contains("READY=1") {
		t.Errorf("ready during the set-up:\n%s", systemd)
	}
}

func TestNoSystemd(t *testing.T) {
	systemd := notify.Listen(t)
	name, path, _ := strings.Cut(systemd.Env(), "=")
	t.Setenv(name, path)

	// The errors of the two starts differ, and the messages arrive in order.
	for _, file := range []string{"silent", "spoken"} {
		node := kith.Config{PeersPath: file, Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}
		err := replica.Run(t.Context(), replica.Config{Node: node, NoSystemd: file == "silent"},
			func(context.Context, *replica.Replica) error { return nil })
		if !errors.Is(err, kith.ErrNoPeers) {
			t.Fatal(err)
		}
	}

	if systemd.Await(t, "spoken"); systemd.Contains("silent") {
		t.Errorf("systemd has received:\n%s", systemd)
	}
}
