package consensus

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/raft/consensus/links"
	"github.com/kith-go/kith/internal/raft/consensus/session"
)

// grantFlag marks a confirmation with the revision of the last grant, on the wire.
const grantFlag = 1 << 62

// scriptedLeader confirms each renewal at once, with a fixed answer.
type scriptedLeader struct {
	sessionHost
	all    *session.Manager
	answer uint64
}

func (l *scriptedLeader) SendRenewal(request session.Request) bool {
	l.all.Confirm([]session.Renewal{{Session: l.answer, Nonce: request.Nonce}})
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
	} {
		synctest.Test(t, func(t *testing.T) {
			c := startSingleInBubble(t).core
			leader := &scriptedLeader{sessionHost: sessionHost{c}, answer: test.answer}
			leader.all = session.NewManager(c.ctx, c.sessionConfig(), leader)
			s, err := leader.all.ClientSession(t.Context(), "client", time.Hour)
			if err != nil {
				t.Fatal(err)
			}
			c.noteReport(links.Report{Committed: 100})

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			renewed := 0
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
