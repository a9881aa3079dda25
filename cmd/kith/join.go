package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/cmd/kith/internal/supervise"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/retry"
)

// maxRejoinDelay is the longest pause before a lost group is joined again.
const maxRejoinDelay = 2 * time.Second

// groupMember is a membership in a group that is renewed whenever it is lost.
type groupMember struct {
	*app
	session sessionFlags
	group   string
	data    string
	byPID   int // the number of leaders; 0 for the order of arrival
	preempt time.Duration
	giveWay int // the number of leaders; 0 if the member ignores drains
}

// keep joins the group and calls serve with the member, again and again until serve returns true or
// ctx ends. Of several consecutive errors, it reports only the first.
func (m *groupMember) keep(ctx context.Context, serve func(context.Context, *session, client.Member) (over bool, err error)) error {
	r := newRetrier(maxRejoinDelay)
	for {
		over, err := m.once(ctx, func(ctx context.Context, s *session, member client.Member) (bool, error) {
			if r.failed {
				m.note("joined %q again", m.group)
			}
			r.reset()
			return serve(ctx, s, member)
		})
		switch {
		case over:
			return err
		case ctx.Err() != nil:
			return nil
		case !r.failed:
			m.note("kith: %s; retrying", phrase.Error(err))
		}
		if !r.wait(ctx) {
			return nil
		}
	}
}

// once joins the group and leaves it after serve has returned.
func (m *groupMember) once(ctx context.Context, serve func(context.Context, *session, client.Member) (bool, error)) (over bool, err error) {
	s, err := m.openSession(ctx, m.session)
	if err != nil {
		return !temporary(err), err
	}
	defer s.close(ctx, m.app)
	member, err := s.Join(ctx, m.group, client.JoinOptions{Name: s.name, Data: []byte(m.data), ByPID: m.byPID, Preempt: m.preempt, GiveWay: m.giveWay})
	if err != nil {
		return !temporary(err) && !errors.Is(err, client.ErrRevoked), err
	}
	return serve(ctx, s, member)
}

// follow delivers the latest position of the member until stop is called.
func (m *groupMember) follow(s *session, member client.Member) (moves <-chan supervise.Position, stop func()) {
	latest := make(chan supervise.Position, 1)
	ctx, cancel := context.WithCancel(member.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		last := supervise.Position{Rank: -1}
		for r := newRetrier(firstRetry); ctx.Err() == nil; r.wait(ctx) {
			for view, err := range s.Client().WatchGroup(ctx, m.group, 1) {
				if err != nil {
					break
				}
				own, found := view.Find(member.Token())
				if !found {
					continue // the member's context ends
				}
				now := supervise.Position{Rank: own.Position, Leader: view.Slots[0].Name, LeaderToken: view.Slots[0].FencingToken()}
				if now == last {
					continue
				}
				last = now
				select { // replace a position that was not received yet
				case <-latest:
				default:
				}
				latest <- now
			}
		}
	})
	return latest, func() {
		cancel()
		wg.Wait()
	}
}

// retrier paces the attempts after errors, and remembers whether there was one.
type retrier struct {
	backoff retry.Backoff
	failed  bool // since the last success
}

const firstRetry = 100 * time.Millisecond

func newRetrier(maxDelay time.Duration) *retrier {
	return &retrier{backoff: retry.Backoff{Min: firstRetry, Max: maxDelay}}
}

func (r *retrier) reset() {
	r.backoff.Reset()
	r.failed = false
}

// wait waits before the next attempt and reports false if ctx has ended.
func (r *retrier) wait(ctx context.Context) bool {
	r.failed = true
	return r.backoff.Sleep(ctx)
}

// joined is what kith join prints with --json.
type joined struct {
	Group       string `json:"group"`
	Name        string `json:"name"`
	Rank        int    `json:"rank"`
	Token       uint64 `json:"token"`
	Leader      string `json:"leader"`
	LeaderToken uint64 `json:"leader_token"`
}

func (a *app) joinCommand() *cobra.Command {
	m := groupMember{app: a}
	cmd := &cobra.Command{
		Use:     "join GROUP",
		GroupID: groupLocks,
		Short:   "join a group and print the rank",
		Long: `Joins the group, whose members are in the order in which they joined, and stays until it
is interrupted, which is exit code 0. It prints a line with the rank, 0 for the leader,
and the leader's name, and another one after every change. If the membership is lost, it
joins again, as the last member.`,
		Example: `  kith join db
  kith join db --name $HOSTNAME --data 10.0.0.1:3306 --json`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			m.group = args[0]
			return m.keep(cmd.Context(), m.printPositions)
		},
	}
	f := cmd.Flags()
	f.StringVar(&m.data, "data", "", "data that others see beside the name")
	m.session.add(a, f)
	return cmd
}

func (m *groupMember) printPositions(ctx context.Context, s *session, member client.Member) (over bool, err error) {
	moves, stop := m.follow(s, member)
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return true, nil
		case <-member.Context().Done():
			return false, lost("membership in", m.group, context.Cause(member.Context()))
		case now := <-moves:
			err := m.printLine(joined{m.group, member.Name(), now.Rank, member.Token(), now.Leader, now.LeaderToken}, func() string {
				return fmt.Sprintf("%d %s", now.Rank, now.Leader)
			})
			if err != nil {
				return true, err
			}
		}
	}
}
