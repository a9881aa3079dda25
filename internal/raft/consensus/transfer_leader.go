package consensus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// TransferLeader makes the voter with this name the leader, or any other voter than the present
// leader if name is "". It blocks until [Replica.Status] shows that, or until ctx ends. ErrInvalid
// means that no voter has that name, and ErrUnreachable means that the voter does not answer.
func (r *Replica) TransferLeader(ctx context.Context, name string) error {
	former, asked := "", false
	for {
		s := r.status.Load()
		if former == "" {
			former = s.Leader
		}
		if s.Leader != "" && (s.Leader == name || name == "" && s.Leader != former) {
			return nil
		}
		if asked && s.Leader == "" && r.ctx.Err() == nil && wakeup.Sleep(ctx, timeouts.Tick) {
			// The election is in progress, and no voter counts as connected until it is heard
			// again.
			continue
		}
		to, err := findVoter(s, name, former)
		if err != nil {
			return r.failed(err, unknownIf(asked))
		}
		if r.ctx.Err() != nil {
			return r.failed(context.Cause(r.ctx), unknownIf(asked))
		}

		asked = true
		r.inbox.do(func() {
			if r.name(r.lead) == s.Leader { // otherwise the leader has changed since the last tick
				r.role.requestTransfer(to)
			}
		})
		if !wakeup.Sleep(ctx, timeouts.Tick) {
			err := r.timedOut(ctx)
			if !errors.Is(err, outcome.ErrNoQuorum) && name != "" {
				err = fmt.Errorf("%w: %s has not taken over: it does not answer %s, or lacks a part of the log",
					outcome.ErrUnreachable, name, s.Leader)
			}
			return r.failed(err, outcome.Unknown)
		}
	}
}

// findVoter returns the Raft ID of the voter with this name. Without a name it returns raft.None if
// any voter other than the leader answers.
func findVoter(s *Status, name, leader string) (id uint64, err error) {
	var voters []string
	for _, m := range s.Members {
		if m.Voter {
			voters = append(voters, m.Name)
		}
	}

	i := slices.IndexFunc(s.Members, func(m MemberStatus) bool {
		return m.Voter && (m.Name == name || name == "" && m.Name != leader && m.Connected)
	})
	switch {
	case i < 0 && name == "":
		return raft.None, fmt.Errorf("%w: no other voter answers", outcome.ErrUnreachable)
	case i < 0:
		return raft.None, fmt.Errorf("%w: %s is not a voter; the voters are %s",
			outcome.ErrInvalid, name, strings.Join(voters, ", "))
	case !s.Members[i].Connected:
		return raft.None, fmt.Errorf("%w: %s does not answer", outcome.ErrUnreachable, name)
	case name == "":
		return raft.None, nil
	}
	return s.Members[i].RaftID, nil
}

// requestTransfer implements role.
func (m *member) requestTransfer(to uint64) {
	if m.leader != nil {
		m.leader.transferRequested(to)
	} else {
		m.sendToLeader(link.KindTransfer, binary.AppendUvarint(nil, to))
	}
}

// transferRequested serves TransferLeader. raft.None means any voter.
func (l *leader) transferRequested(to uint64) {
	if to == raft.None {
		l.transferLeadership()
	} else {
		l.transferLeadership(to)
	}
}
