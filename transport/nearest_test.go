package transport_test

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/testutil/messagenet"
	"github.com/kith-go/kith/transport"
)

// TestNearest calls from "self", and checks which nodes answer.
func TestNearest(t *testing.T) {
	const ms = time.Millisecond
	estimates := map[string]time.Duration{"near": 2 * ms, "next-door": 2*ms + ms/2, "mid": 30 * ms, "far": 90 * ms}

	for name, c := range map[string]struct {
		handlers string
		urgent   string // has a lower priority
		refusing string // answers that it has no handler
		want     string
	}{
		"the nearest":               {handlers: "far mid unknown1", want: "mid"},
		"neighbours share":          {handlers: "far near next-door", want: "near next-door"},
		"this node":                 {handlers: "near self", want: "self"},
		"priority first":            {handlers: "far near", urgent: "far", want: "far"},
		"no estimate comes last":    {handlers: "far unknown1", want: "far"},
		"by load without estimates": {handlers: "unknown1 unknown2", want: "unknown1 unknown2"},
		"then the next nearest":     {handlers: "far mid near", refusing: "near", want: "mid"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := startWithEstimates(t, estimates, "self", "near", "next-door", "mid", "far", "unknown1", "unknown2")
				for name := range strings.FieldsSeq(c.handlers) {
					switch name {
					case c.urgent:
						n.handle(t, name, "f", transport.Priority(1))
					case c.refusing:
						refuse := func(context.Context, transport.Message) (transport.Message, error) {
							return transport.Message{}, transport.ErrNoHandler
						}
						if err := n[name].Handle("f", refuse); err != nil {
							t.Fatal(err)
						}
					default:
						n.handle(t, name, "f")
					}
				}
				_, _ = n["self"].Call(t.Context(), "other", nil) // waits until the handlers of all peers are known

				answered := make(map[string]bool)
				for range 100 {
					reply, err := n["self"].Call(t.Context(), "f", nil, transport.Nearest())
					if err != nil {
						t.Fatal(err)
					}
					answered[reply.Peer] = true
				}
				if got := strings.Join(slices.Sorted(maps.Keys(answered)), " "); got != c.want {
					t.Errorf("%q answered, want %q", got, c.want)
				}
			})
		})
	}
}

func startWithEstimates(t *testing.T, estimates map[string]time.Duration, names ...string) nodes {
	t.Helper()
	network, all := messagenet.New(t), nodes{}
	var list []transport.Address
	for _, name := range names {
		list = append(list, network.Address(name))
	}

	estimate := func(peer string) (time.Duration, bool) {
		rtt, ok := estimates[peer]
		return rtt, ok
	}
	for _, a := range list {
		m, err := transport.New(transport.Config{Name: a.Name, Engine: network.Engine(a.Name), RTT: estimate})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = m.Close() })
		m.SetPeers(list)
		all[a.Name] = m
	}
	return all
}
