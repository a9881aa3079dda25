//go:build cgo && libzmq

package enginetest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// pythonClient returns the command that runs examples/python-client.
func pythonClient(t *testing.T, python string, env []string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, python, append([]string{"../../examples/python-client/client.py"}, args...)...)
	cmd.Env = append(os.Environ(), env...)
	return cmd
}

// awaitPublication publishes until the subscriber prints the message.
func awaitPublication(t *testing.T, subscriber *process.Process, m *transport.Messenger, topic, body string) {
	t.Helper()
	wait.Until(t, "a publication arrives", func() bool {
		if _, err := m.Publish(t.Context(), topic, []byte(body)); err != nil {
			t.Fatal(err)
		}
		return subscriber.Stdout.Contains(topic + " " + body + "\n")
	})
}

// TestPythonClient runs each pattern of examples/python-client with pyzmq.
func TestPythonClient(t *testing.T) {
	python := need.Pyzmq(t)
	eachPair(t, func(t *testing.T, alpha, bravo *server) {
		var env []string
		if !alpha.key.IsZero() {
			env = []string{"KITH_SERVER_KEY=" + alpha.key.CurveServer().Public,
				"KITH_CLIENT_KEY=" + alpha.client.Public, "KITH_CLIENT_SECRET=" + alpha.client.Secret}
		}
		expect := func(want string, env []string, args ...string) {
			t.Helper()
			out, _ := pythonClient(t, python, env, args...).CombinedOutput()
			if got := strings.Join(slices.Sorted(strings.Lines(string(out))), ""); got != want {
				t.Errorf("%q prints %q, want %q", args, got, want)
			}
		}

		expect("\xff\n", env, alpha.endpoint, "call", "kith.ping", "\xff", "node=bravo")
		expect("done: empty: nothing to shout\n", env, alpha.endpoint, "call", "shout")
		expect("0 ok bravo\n1 ok bravo\n", env, alpha.endpoint, "map", "only-bravo", "a", "b")

		front := fmt.Sprint("tcp://127.0.0.1:", ports.Reserve(t))
		process.Start(t, pythonClient(t, python, env, alpha.endpoint, "broker", front))
		expect("HEY\n", nil, front, "call", "shout", "hey")

		if alpha.takesSUB {
			subscriber := process.Start(t, pythonClient(t, python, env, alpha.endpoint, "subscribe", "news."))
			awaitPublication(t, subscriber, alpha.Messenger, "news.a", "1")
			awaitPublication(t, subscriber, bravo.Messenger, "news.b", "\xff")
		}
	})
}

// TestPythonSubscriberAcrossRestart: a SUB socket may start before its node, and outlives it.
func TestPythonSubscriberAcrossRestart(t *testing.T) {
	endpoint := fmt.Sprint("tcp://127.0.0.1:", ports.Reserve(t))
	subscriber := process.Start(t, pythonClient(t, need.Pyzmq(t), nil, endpoint, "subscribe", ""))

	for run := range 2 {
		m, err := transport.New(transport.Config{Name: "alpha", Engine: zmtp.New(zmtp.Config{Endpoint: endpoint})})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.Close() })
		awaitPublication(t, subscriber, m, "run", fmt.Sprint(run))
		m.Close()
	}
}
