//lint:file-ignore SA1019 This file tests the deprecated names.

package transporttest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/inproc"
)

// eventsWorld has engines that know only the deprecated Setup.Events, and pass that on.
type eventsWorld struct {
	World
	opened *atomic.Int64
}

func (w eventsWorld) Engine(name string) transport.Engine {
	return &eventsEngine{Engine: w.World.Engine(name), opened: w.opened}
}

type eventsEngine struct {
	transport.Engine
	transport.Events
	opened *atomic.Int64
}

func (e *eventsEngine) Start(s transport.Setup) error {
	e.Events = s.Events
	return e.Engine.Start(transport.Setup{Self: s.Self, MaxPacket: s.MaxPacket, MaxBacklog: s.MaxBacklog, Log: s.Log, Events: e})
}

func (e *eventsEngine) Opened(c transport.Conn, r transport.Remote) transport.Line {
	e.opened.Add(1)
	return e.Events.Opened(c, transport.Remote{Identity: r.Identity, Endpoint: r.Endpoint, Ours: r.Ours})
}

// TestDeprecatedEvents: an engine that was written for 0.2.0 passes the suite.
func TestDeprecatedEvents(t *testing.T) {
	var opened atomic.Int64
	Run(t, Suite{
		World: func(t *testing.T) World {
			return eventsWorld{inprocSuite(inproc.Options{}, true).World(t), &opened}
		},
		Virtual: true,
		Seeds:   1,
	})

	if opened.Load() == 0 {
		t.Error("no connection was reported to Events")
	}
}

// TestDeprecatedInline: messages arrive in order, and more of them than the default queue holds.
func TestDeprecatedInline(t *testing.T) {
	inprocSuite(inproc.Options{}, true).run(t, func(c *cluster) {
		const count = 20_000
		nodes, received := c.start("alpha", "bravo"), make(chan string, count)
		c.handle(nodes[1], "n", func(_ context.Context, r transport.Message) (transport.Message, error) {
			received <- string(r.Body)
			return transport.Message{}, nil
		}, transport.Inline())

		ctx := c.ctx()
		for i := range count {
			if err := nodes[0].Send(ctx, "bravo", "n", fmt.Append(nil, i)); err != nil {
				c.Fatal(err)
			}
		}
		for i := range count {
			if got := <-received; got != fmt.Sprint(i) {
				c.Fatalf("message %d is %s", i, got)
			}
		}
	})
}

func TestDeprecatedAbsent(t *testing.T) {
	off := errors.New("off")
	m, err := transport.New(transport.Config{Name: "alpha", Absent: off})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	if _, err := m.Request(t.Context(), "alpha", transport.SubjectPing, nil); !errors.Is(err, off) {
		t.Errorf("got %v", err)
	}

	_, err = transport.New(transport.Config{Name: "alpha", Absent: off, Disabled: errors.New("other")})
	if err == nil || !strings.Contains(err.Error(), "Absent and Disabled") {
		t.Errorf("with both fields: %v", err)
	}
}
