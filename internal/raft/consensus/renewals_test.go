package consensus

import (
	"context"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/bubble"
	"github.com/kith-go/kith/kithtest/memdisk"
)

// Each request gets the first answer with its own nonce.
func TestRenewalsAreConfirmed(t *testing.T) {
	q := newPendingRenewals()
	a, forA := q.add()
	b, forB := q.add()

	q.confirm([]renewal{{9 | grantFlag, b}, {1, b}, {1, b + 1}})
	if len(forA) != 0 || len(forB) != 1 || <-forB != 9|grantFlag {
		t.Error("the answers have reached the wrong requests")
	}

	q.remove(a)
	if q.confirm([]renewal{{1, a}}); len(forA) != 0 || len(q.answers) != 0 {
		t.Error("a request that was given up is still pending")
	}
	if second := newPendingRenewals(); second.nonce-q.nonce < 1<<20 || q.nonce-second.nonce < 1<<20 {
		t.Errorf("the nonces of two processes begin at %d and at %d", q.nonce, second.nonce)
	}
}

// scriptedLeader confirms each renewal at once, with a fixed answer.
type scriptedLeader struct {
	*core
	answer uint64
}

func (l scriptedLeader) sendRenewal(request renewal) bool {
	l.renewals.confirm([]renewal{{l.answer, request.Nonce}})
	return true
}

func TestRenewalsOfNodeThatIsBehind(t *testing.T) {
	for _, test := range []struct {
		name      string
		answer    uint64
		receiving bool
		want      int // renewals, one per second
	}{
		{"nothing concerns the session", grantFlag, true, 10},
		{"a grant waits", grantFlag | 50, true, 2},
		{"nothing arrives", grantFlag, false, 3},
		{"the leader is of an earlier release", 1, true, 3},
	} {
		bubble.Test(t, func(t *testing.T) {
			c := startMember(t, memdisk.New()).core
			c.host = scriptedLeader{c, test.answer}
			c.noteReport(report{Committed: 100})

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			s, renewed := c.newSession(1, 5*time.Second), 0
			for ; renewed < 10 && s.Renew(ctx) == nil; renewed++ {
				if time.Sleep(time.Second); test.receiving {
					c.noteAdvance()
				}
			}
			if renewed != test.want {
				t.Errorf("%s: %d renewals, want %d", test.name, renewed, test.want)
			}
		})
	}
}
