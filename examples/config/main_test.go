package main

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/examples/internal/replicas"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
)

func TestMain(m *testing.M) { replicas.Main(m, main) }

// TestConfig: a cluster of one prints the settings that it has written.
func TestConfig(t *testing.T) {
	p := replicas.New(t, "alpha").Start("alpha", "-set", `{"motd":"good morning","max_users":3}`)
	p.AwaitLine("settings at revision 1: {Motd:good morning MaxUsers:3}")
	p.Terminate()
	if lines := p.Lines(); len(lines) != 1 {
		t.Errorf("it printed %q, want one line", lines)
	}
	if logged := p.Stderr.String(); strings.Contains(logged, "watch") {
		t.Errorf("a clean stop has logged an error: %s", logged)
	}
}

// TestInterruptedWrite: a stop before the cluster has formed reports that -set has written nothing.
func TestInterruptedWrite(t *testing.T) {
	c := replicas.Loopback(t)
	p := c.Start("alpha", "-set", "{}")
	c.AwaitAPI("alpha")

	if err := p.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := p.AwaitExit(t); code != 1 || !strings.Contains(p.Stderr.String(), "(not done)") {
		t.Errorf("got exit code %d, want 1 and the outcome of the write", code)
	}
}

// TestEndOfContext: at a stop, the watch may notice the end of its context before that of the node.
func TestEndOfContext(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()

		err := printSettings(ctx, kv.Typed[settings](c.Nodes()[0].KV(), "config/", nil))
		if err != nil && !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, which fails a clean stop", err)
		}
	})
}
