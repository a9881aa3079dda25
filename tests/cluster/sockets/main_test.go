package sockets_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

func TestMain(m *testing.M) { leak.Main(m) }

const (
	// backlog is the budget of each client's replies. A picture is a sixteenth of it.
	backlog     = 1 << 20
	pictureSize = backlog / 16
)

// options admit the client called desk, and give it a small budget.
func options() kithtest.Options {
	opts := sim.Quietly()
	opts.Configure = func(_ string, cfg *kith.Config) {
		cfg.Messages.Clients = []string{"desk"}
		cfg.Messages.Limits.Backlog = backlog
	}
	return opts
}

func connect(t *testing.T, c *kithtest.Cluster, node string, kind zmtp.SocketType) *zmtp.Socket {
	t.Helper()
	s, err := c.Socket(sim.WithTimeout(t, time.Minute), node, kind, "desk")
	sim.Must(t, err)
	return s
}

func send(ctx context.Context, s *zmtp.Socket, frames ...string) error {
	var raw [][]byte
	for _, frame := range frames {
		raw = append(raw, []byte(frame))
	}
	return s.Send(ctx, raw...)
}

// request makes a request on a REQ socket. The status is "" if there is no answer.
func request(ctx context.Context, req *zmtp.Socket, frames ...string) (status, body string) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()

	sendErr := send(ctx, req, frames...)
	answer, err := req.Receive(ctx)
	if err = errors.Join(sendErr, err); err != nil {
		return "", err.Error()
	}
	return string(answer[0]), string(answer[1])
}

// replyWith returns a handler that calls f.
func replyWith(f func(m transport.Message) []byte) transport.Handler {
	return func(_ context.Context, m transport.Message) (transport.Message, error) {
		return transport.Message{Body: f(m)}, nil
	}
}
