package docs

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/transport"
)

// TestOrdersProgram rolls out three replicas of examples/orders. Each stops while
// it leads, and gets requests and one-way messages meanwhile.
func TestOrdersProgram(t *testing.T) {
	long.Test(t)
	source := readFile(t, root+"/examples/orders/main.go")
	for place, addition := range map[string]string{
		"Logger: slog.Default()":  `Name: os.Getenv("NAME"), `,            // the replicas share a machine
		"_, err := node.KV().Set": "time.Sleep(100 * time.Millisecond); ", // orders are in progress at the signal
	} {
		if !strings.Contains(source, place) {
			t.Fatalf("the program lacks %q", place)
		}
		source = strings.Replace(source, place, addition+place, 1)
	}
	program := build(t, source)

	dir, key, names := t.TempDir(), kith.NewKey(), []string{"alpha", "bravo", "charlie"}
	var entries []string
	for i, name := range names {
		entries = append(entries, fmt.Sprintf(`{"pid": %d, "name": %q, "ip_address": "127.0.0.1", "port": %d}`, i+1, name, ports.Reserve(t)))
	}
	for file, text := range map[string]string{"key": key, "peers.json": `{"replicas": [` + strings.Join(entries, ",") + `]}`} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	replicas, health := map[string]*log{}, map[string]string{}
	deploy := func(names ...string) {
		for _, name := range names {
			env := []string{"NAME=" + name, "STATE_DIRECTORY=" + t.TempDir(), "KITH_KEY_FILE="}
			health[name] = ports.Addr(t)
			replicas[name] = start(t, dir, env, program, "-peers", "peers.json", "-dir", name, "-health", health[name])
		}
		for _, name := range names {
			awaitProbes(t, health[name])
		}
	}
	deploy(names...)

	caller, err := kith.Start(t.Context(), kith.Config{
		Observer:  true,
		PeersPath: filepath.Join(dir, "peers.json"),
		Key:       key,
		Logger:    slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer caller.Close()

	for range names {
		var name string
		wait.NoError(t, func() error {
			reply, err := caller.Call(t.Context(), "order", nil, transport.LeaderOf("service"), transport.FailFast())
			name = reply.Peer
			return err
		})
		stopUnderLoad(t, caller, name, replicas[name])
		deploy(name)
	}
}

func awaitProbes(t *testing.T, addr string) {
	t.Helper()
	for _, path := range []string{"/livez", "/readyz", "/metrics"} {
		wait.Until(t, path+" replies 200", func() bool {
			reply, err := http.Get("http://" + addr + path)
			return err == nil && reply.Body.Close() == nil && reply.StatusCode == http.StatusOK
		})
	}
}

// stopUnderLoad stops a replica. No request may fail, and it must consume each message that Send accepts.
func stopUnderLoad(t *testing.T, caller *kith.Node, name string, replica *log) {
	t.Helper()
	var load sync.WaitGroup
	defer load.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	var orders atomic.Int64
	for range 8 {
		load.Go(func() {
			for ; ctx.Err() == nil; orders.Add(1) {
				if _, err := caller.Call(ctx, "order", nil, transport.LeaderOf("service")); err != nil && ctx.Err() == nil {
					t.Errorf("while %s stops: %v", name, err)
					return
				}
			}
		})
	}

	var accepted []string
	load.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			if caller.Send(ctx, name, "event", fmt.Append(nil, i)) == nil {
				accepted = append(accepted, fmt.Sprintf("consumed event=%d\n", i))
			}
			time.Sleep(10 * time.Millisecond)
		}
	})

	wait.Until(t, "the load arrives", func() bool { return orders.Load() > 8 && replica.contains("consumed") })
	replica.Signal(syscall.SIGTERM)
	if code := replica.AwaitExit(t); code != 0 {
		t.Errorf("%s exits with code %d after SIGTERM", name, code)
	}
	cancel()
	load.Wait()

	if lost := slices.DeleteFunc(accepted, replica.contains); len(lost) > 0 || replica.contains("were not handled") {
		t.Errorf("%s has lost messages, or logs that; these lines are missing: %q", name, lost)
	}
}
