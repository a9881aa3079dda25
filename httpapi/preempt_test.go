package httpapi

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/kv"
)

// A client takes over from a node's member, and gives way to one.
func TestClientPreempts(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, b *bubble) {
		ctx := t.Context()
		join := func(node string) *group.Member {
			return must(b.Node(node).Group("db", group.ByPID(1), group.Preempt(time.Second)).Join(ctx))(t)
		}
		charlie := join("charlie")
		context.AfterFunc(charlie.Context(), func() {
			time.Sleep(20 * time.Second) // longer than a plain join may take
			charlie.Leave(ctx)
		})

		s, end := b.session("bravo", client.SessionOptions{})
		defer end()
		for want, o := range map[string]client.JoinOptions{
			"ordered by PID, or none": {},
			"by-pid must be":          {Preempt: time.Minute},
			"at least 1s":             {ByPID: 1, Preempt: 30},
		} {
			if _, err := s.Join(ctx, "db", o); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}

		roaming := must(b.client("bravo", "alpha").Session(ctx, client.SessionOptions{}))(t)
		if _, err := roaming.Join(ctx, "db", client.JoinOptions{ByPID: 1}); !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("with two agents: %v", err)
		}
		roaming.Close(ctx)

		began := time.Now()
		bravo := must(s.Join(ctx, "db", client.JoinOptions{ByPID: 1, Preempt: 30 * time.Second}))(t)
		if took := time.Since(began); took.Round(time.Second) != 50*time.Second {
			t.Errorf("the client leads after %v", took)
		}
		if b.Node("bravo").Duties().Probed.Load() {
			t.Error("the checks of readiness count as probes of a load balancer")
		}
		leader := must(b.Node("alpha").Group("db").Leader(ctx))(t)
		if leader.Token != bravo.Token() || bravo.Token() <= charlie.Token() || bravo.Position() != 0 {
			t.Errorf("the client has the token %d, and the leader is %v", bravo.Token(), leader)
		}
		must(b.Node("alpha").KV().Set(ctx, "k", nil, kv.IfHeld(bravo)))(t)

		alpha := join("alpha")
		<-bravo.Context().Done()
		if cause := context.Cause(bravo.Context()); !errors.Is(cause, client.ErrRevoked) || alpha.Leading(1) {
			t.Errorf("the client ends with %v", cause)
		}
		if err := errors.Join(bravo.Leave(ctx), alpha.Wait(ctx, 1)); err != nil {
			t.Error(err)
		}
	})
}
