package setup_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/testutil/otheruser"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// otherUserNetwork opens the TCP sockets of another user.
type otherUserNetwork struct {
	link.System
	dialer    *net.Dialer
	listeners *net.ListenConfig
}

func newOtherUserNetwork(t *testing.T) otherUserNetwork {
	return otherUserNetwork{dialer: otheruser.Dialer(t), listeners: otheruser.ListenConfig(t)}
}

func (n otherUserNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	return n.dialer.DialContext(ctx, "tcp", address)
}

func (n otherUserNetwork) Listen(ctx context.Context, address string) (net.Listener, error) {
	return n.listeners.Listen(ctx, "tcp", address)
}

func startWithoutKey(t *testing.T, insecure bool) *kith.Node {
	sim.IsolatedEnv(t)
	node := sim.StartNode(t, kith.Config{Name: "alpha", Standalone: true, Dir: t.TempDir(), Insecure: insecure})
	sim.Must(t, node.Ready(sim.WithTimeout(t, time.Minute)))
	return node
}

func TestOtherUserCannotJoin(t *testing.T) {
	for _, insecure := range []bool{false, true} {
		alpha := startWithoutKey(t, insecure)
		theirs, err := kith.Start(sim.WithTimeout(t, time.Minute), kith.Config{
			Name:     "theirs",
			Observer: true,
			Join:     alpha.Status().ControlAddr.String(),
			Bind:     "127.0.0.1",
			Insecure: true,
			Network:  newOtherUserNetwork(t),
		})
		if err == nil {
			theirs.Close()
		}

		if text := fmt.Sprint(err); insecure && err != nil || !insecure && !(strings.Contains(text, "user 4321") && strings.Contains(text, "Insecure")) {
			t.Errorf("Insecure is %t, and the join has returned %v", insecure, err)
		}
	}
}

func TestJoinerAsksNoOtherUser(t *testing.T) {
	sim.IsolatedEnv(t)
	theirs := sim.StartNode(t, kith.Config{Name: "theirs", Standalone: true, Dir: t.TempDir(), Insecure: true, Network: newOtherUserNetwork(t)})

	cfg := kith.Config{Name: "ours", Observer: true, Join: theirs.Status().ControlAddr.String()}
	if _, err := kith.Start(sim.WithTimeout(t, time.Minute), cfg); !strings.Contains(fmt.Sprint(err), "user 4321") {
		t.Errorf("got %v", err)
	}
}

// The other user has the entry of a listed peer. Neither port connects, in either direction.
func TestOtherUserGetsNoConnection(t *testing.T) {
	sim.IsolatedEnv(t)
	nodes := sim.StartAll(t, sim.LoopbackPeers(t, "alpha", "bravo"), func(i int, cfg *kith.Config) {
		if cfg.Dir = t.TempDir(); i == 1 {
			cfg.Insecure, cfg.Network = true, newOtherUserNetwork(t)
		}
	})

	for i, n := range nodes {
		other := nodes[1-i].Name()
		wait.Until(t, n.Name()+" has the refusals of both ports", func() bool {
			control, messages := fmt.Sprint(n.Status().Missing), fmt.Sprint(n.Peer(other).Status())
			return strings.Contains(control, "only its own user") && strings.Contains(messages, "only its own user")
		})
	}
}

func TestOtherUserOverHTTP(t *testing.T) {
	start := func(cfg httpapi.Config) func(*testing.T, *kith.Node) string {
		return func(t *testing.T, node *kith.Node) string {
			api := sim.NoError(httpapi.Start(t.Context(), node, cfg))
			t.Cleanup(func() { api.Close() })
			return api.URL()
		}
	}
	ownServer := func(t *testing.T, node *kith.Node) string {
		server := httptest.NewServer(httpapi.New(node, httpapi.Options{}))
		t.Cleanup(server.Close)
		return server.URL
	}

	for name, tt := range map[string]struct {
		serve    func(*testing.T, *kith.Node) (url string)
		insecure bool
		want     int
	}{
		"agent":      {start(httpapi.Config{TokenOnlyWithKey: true}), false, http.StatusForbidden},
		"own server": {ownServer, false, http.StatusForbidden},
		"insecure":   {start(httpapi.Config{TokenOnlyWithKey: true}), true, http.StatusOK},
		"open":       {start(httpapi.Config{TokenOnlyWithKey: true, Open: true}), false, http.StatusOK},
		"token":      {start(httpapi.Config{Options: httpapi.Options{Token: "secret"}}), false, http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			url := tt.serve(t, startWithoutKey(t, tt.insecure))
			check := func(dialer *net.Dialer, path string, want int) {
				t.Helper()
				r := sim.NoError(http.NewRequestWithContext(t.Context(), http.MethodGet, url+path, nil))
				r.Header.Set("Authorization", "Bearer secret")
				reply := sim.NoError((&http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}).RoundTrip(r))
				defer reply.Body.Close()

				body := string(sim.NoError(io.ReadAll(reply.Body)))
				if reply.StatusCode != want || want == http.StatusForbidden && !strings.Contains(body, "--http-open") {
					t.Errorf("%s is %d, want %d: %.300s", path, reply.StatusCode, want, body)
				}
			}

			check(new(net.Dialer), "/data", http.StatusOK)
			check(otheruser.Dialer(t), "/data", tt.want)
			check(otheruser.Dialer(t), "/livez", http.StatusOK)
			check(otheruser.Dialer(t), "/metrics", http.StatusOK)
		})
	}
}

func TestEngineThatCannotCheckUsers(t *testing.T) {
	sim.IsolatedEnv(t)
	cfg := kith.Config{Name: "alpha", Standalone: true}
	cfg.Messages.Engine = func(cfg zmtp.Config) transport.Engine {
		cfg.SameUser = false
		return zmtp.New(cfg)
	}

	if _, err := kith.Start(t.Context(), cfg); !errors.Is(err, kith.ErrNoKey) || !strings.Contains(err.Error(), "Insecure") {
		t.Errorf("got %v", err)
	}

	cfg.Insecure = true
	sim.StartNode(t, cfg)
}
