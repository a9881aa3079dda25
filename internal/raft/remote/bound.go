package remote

import (
	"context"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// guardKey is the key that a transaction reads to name its session. Any key would do.
const guardKey = "kith/session"

// Bind returns r for one session of a client. It never opens a session. Once that session has
// ended, Propose, Session and ClientSession fail with ErrSessionEnded and the outcome NotDone.
// Reads are not affected.
//
// The state machine checks the session together with the change for transactions and for the
// session's own slots. Other commands cannot name a session, so a linearizable read checks the
// session before them. The same applies to a transaction that has as many operations as the limit
// txn_ops permits.
func Bind(r Replica, client string, session uint64) Replica {
	return &boundReplica{Replica: r, client: client, session: session}
}

type boundReplica struct {
	Replica
	client  string
	session uint64
}

func isBound(r Replica) bool {
	_, bound := r.(*boundReplica)
	return bound
}

// CheckSession returns ErrSessionEnded unless the client has this session at some moment during the
// call. It blocks as Barrier does. The outcome of its errors is NotDone.
func CheckSession(ctx context.Context, r Replica, client string, session uint64) error {
	if err := r.Barrier(ctx); err != nil {
		return err
	}
	return findExactly(ctx, r, client, session)
}

// findExactly is like FindSession, but the session ID 0 does not match any session.
func findExactly(ctx context.Context, r Replica, client string, session uint64) error {
	if session == 0 {
		return sessionEnded(client)
	}
	_, err := FindSession(ctx, r, client, session)
	return err
}

// ClientSession implements Replica. It ignores its arguments.
func (b *boundReplica) ClientSession(ctx context.Context, _ string, _ time.Duration) (*consensus.Session, error) {
	s, err := existingSession(ctx, b.Replica, b.client)
	if err == nil && s.ID != b.session {
		// This node may still have an earlier session of the client.
		if err = CheckSession(ctx, b.Replica, b.client, b.session); err == nil {
			s, err = existingSession(ctx, b.Replica, b.client)
		}
	}

	if err == nil && s.ID != b.session {
		return nil, sessionEnded(b.client)
	}
	return s, err
}

// Session implements replica.Replica.
func (b *boundReplica) Session(ctx context.Context) (replica.Session, error) {
	s, err := Open(ctx, b, b.client, 0)
	if err != nil {
		return replica.Session{}, err
	}
	return replica.Session{ID: s.ID, Context: s.Context()}, nil
}

// Propose implements replica.Replica.
func (b *boundReplica) Propose(ctx context.Context, cmd *statepb.Command) (*statepb.Result, error) {
	if err := findExactly(ctx, b.Replica, b.client, b.session); err != nil {
		return nil, err
	}

	if txn := cmd.GetTxn(); txn != nil && b.hasRoomForGuard(txn) {
		return b.proposeGuarded(ctx, txn)
	}

	if cmd.GetEnter().GetSession() != b.session && cmd.GetLeave().GetSession() != b.session {
		if err := CheckSession(ctx, b.Replica, b.client, b.session); err != nil {
			return nil, err
		}
	}
	return b.Replica.Propose(ctx, cmd)
}

// hasRoomForGuard reports whether both branches of txn may have one more operation.
func (b *boundReplica) hasRoomForGuard(txn *statepb.Txn) (ok bool) {
	_ = b.View(func(m *state.Machine) {
		ok = uint64(max(len(txn.Then), len(txn.Otherwise))) < m.Limits().GetTxnOps()
	})
	return ok
}

// proposeGuarded appends a read that names the session to both branches of txn. The state machine
// of every release refuses a whole transaction if an operation names a session that has ended.
func (b *boundReplica) proposeGuarded(ctx context.Context, txn *statepb.Txn) (*statepb.Result, error) {
	guard := []*statepb.Op{{Kind: statepb.Op_GET, Key: guardKey, Session: b.session}}
	result, err := b.Replica.Propose(ctx, &statepb.Command{Op: &statepb.Command_Txn{Txn: &statepb.Txn{
		Conditions: txn.Conditions,
		Then:       slices.Concat(txn.Then, guard),
		Otherwise:  slices.Concat(txn.Otherwise, guard),
	}}})
	if err != nil || len(result.Ops) == 0 {
		return result, err
	}

	return &statepb.Result{ // a copy, because results are read-only
		Code:     result.Code,
		Revision: result.Revision,
		Ops:      result.Ops[:len(result.Ops)-1],
		Failed:   result.Failed,
		Actual:   result.Actual,
	}, nil
}

func sessionEnded(client string) error {
	return &outcome.Error{Op: "find session", Name: client, Err: outcome.ErrSessionEnded}
}
