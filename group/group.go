package group

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Group is an ordered group of members across the cluster. kith's Node.Group returns one;
// [Group.Join] and [Group.Lead] add a member. It is safe for concurrent use.
type Group struct {
	queues     *queue.Manager
	replica    replica.Replica
	name       string
	pid        uint32
	leaders    int // see ByPID; 0 without it
	preemption queue.Preemption
	stale      bool  // reads do not ask the cluster
	invalid    error // an invalid option, which all calls return
}

// Option is an option of kith's Node.Group.
type Option func(*Group)

// ByPID orders the waiting members by the PIDs of their nodes, lowest first, so that you know which
// node leads next. Without it, members are in the order in which they joined. All members of a group
// must use it, or none. A leader stays when a member with a lower PID joins, unless that member uses
// [Preempt].
//
// The argument leaders is how many members lead. You can change it host by host: a member leads only
// while the number of leaders does not exceed the value that this member has passed.
func ByPID(leaders int) Option {
	return func(g *Group) {
		g.leaders = leaders
		if leaders < 1 {
			g.invalid = fmt.Errorf("%w: %d leaders", ErrInvalid, leaders)
		}
	}
}

// Preempt lets a member take over from a leader with a higher PID, once its node has been
// ready for d without interruption. Ready means that kith's Node.CheckReady passes. The option needs
// [ByPID], and d must be at least a second. Nodes without a PID, such as observers, never preempt.
//
// The leaders end up in the order of their PIDs, so the lowest PID is the primary. For that, each
// leader that is ahead of a lower PID is revoked once, as by [Group.Revoke], and joins again. They stop
// one at a time. A member whose node drains never preempts.
//
// Each attempt doubles d for the node's next attempt, up to an hour, so that a member that keeps
// failing or restarting causes no flapping. The key kith/preempted/GROUP/PID counts the attempts;
// delete it to return to d. kith deletes it when the member has led for ten minutes. It also expires
// when the member has neither joined nor preempted for four times its delay, and at least ten
// minutes. While the quota refuses that key, no member preempts.
func Preempt(d time.Duration) Option {
	return func(g *Group) {
		g.preemption.After = d
		if d < queue.MinPreemption {
			g.invalid = fmt.Errorf("%w: preempting after %v; want at least %v", ErrInvalid, d, queue.MinPreemption)
		}
	}
}

// NewGroup is for other packages of kith, and takes an internal type. Programs call kith's
// Node.Group. pid is the node's PID, and p gives [Preempt] access to the node. If the node has no
// PID, both are zero.
func NewGroup(queues *queue.Manager, pid uint32, p queue.Preemption, name string, options ...Option) *Group {
	g := &Group{queues: queues, replica: queues.Replica(), name: name, pid: pid, preemption: p}
	for _, o := range options {
		if o == nil {
			g.invalid = fmt.Errorf("%w: an option is nil", ErrInvalid)
			continue
		}
		o(g)
	}

	if g.preemption.After > 0 && g.leaders == 0 && g.invalid == nil {
		g.invalid = fmt.Errorf("%w: Preempt needs ByPID", ErrInvalid)
	}
	return g
}

// Name returns the name of the group.
func (g *Group) Name() string { return g.name }

// Stale returns the same group, whose Members, Leader, Explain and Watch read this node's own copy
// without asking the cluster. The copy is usually up to date, but can be old on a node that is cut
// off. After a restart, these methods wait until the node has applied its own log. They then wait
// for the changes that the node has missed, but no longer than until 300 ms after Start. Methods
// that change the group are not affected.
func (g *Group) Stale() *Group {
	stale := *g
	stale.stale = true
	return &stale
}

// barrier waits until this node's copy is current enough for a read.
func (g *Group) barrier(ctx context.Context) error {
	return replica.Await(ctx, g.replica, g.stale)
}

func (g *Group) queue() *statepb.QueueName {
	return &statepb.QueueName{Kind: statepb.QueueName_GROUP, Name: g.name}
}

// checkFirst returns an error unless a member of this group can wait to be among the first n.
func (g *Group) checkFirst(n int) error {
	if n < 1 || g.leaders > 0 && n > g.leaders {
		return fmt.Errorf("%w: waiting to be among the first %d members", ErrInvalid, n)
	}
	return g.invalid
}

// Members returns the members in order; the first one is the leader. It blocks until a majority has
// confirmed them, or until ctx or the node ends; a stale group needs no majority.
func (g *Group) Members(ctx context.Context) ([]MemberInfo, error) {
	e, err := g.explain(ctx, "list members", allMembers)
	return e.Members, err
}

// Explain returns the members and how they are ordered. It blocks as Members does.
func (g *Group) Explain(ctx context.Context) (Explanation, error) {
	return g.explain(ctx, "explain", allMembers)
}

func (g *Group) explain(ctx context.Context, op string, limit int) (e Explanation, err error) {
	if err = g.barrier(ctx); err == nil {
		e, _, err = g.read(limit)
	}
	return e, outcome.With(op, g.name, err, outcome.NotDone)
}

// Leader returns the first member, or ErrNoMember if there is none. It blocks as Members does.
func (g *Group) Leader(ctx context.Context) (MemberInfo, error) {
	e, err := g.explain(ctx, "list members", 1)
	if err == nil && len(e.Members) == 0 {
		err = notDone("find leader", g.name, ErrNoMember)
	}
	if err != nil {
		return MemberInfo{}, err
	}
	return e.Members[0], nil
}

// allMembers is the limit that makes read return all members.
const allMembers = math.MaxInt

// read returns up to limit members from this node's copy of the group, and the revision of the
// group's last change.
func (g *Group) read(limit int) (e Explanation, changed uint64, err error) {
	err = g.replica.View(func(m *state.Machine) {
		q, _ := m.Queue(statepb.QueueName_GROUP, g.name)
		e.Name, e.Leaders, e.Revision = g.name, int(q.Limit()), m.Revision()
		changed = q.Revision

		slots := q.Slots[:min(limit, len(q.Slots))]
		e.Members = slices.Grow(e.Members, len(slots))
		for i, s := range slots {
			e.Members = append(e.Members, newMemberInfo(g.queues.Describe(m, s, i), s))
		}
	})
	return e, changed, err
}

// Watch yields the group's current state, and its new state after each change. Slow readers may
// miss intermediate states, but not the last one. Before the first state, Watch blocks as Members
// does. From then on it reads this node's copy of the state, even while there is no majority. If
// the node loses its state, Watch waits until it is a member again.
//
// The stream ends when ctx ends. If the node ends, or the watch cannot begin, the last element is
// an error.
func (g *Group) Watch(ctx context.Context) iter.Seq2[View, error] {
	return func(yield func(View, error) bool) {
		changed, cancel := replica.SubscribeName(g.replica, g.name)
		defer cancel()
		err := g.barrier(ctx)
		for last, first := uint64(0), true; err == nil; first = false {
			var e Explanation
			var revision uint64
			err = replica.Follow(ctx, g.replica, changed, func() (err error) {
				e, revision, err = g.read(allMembers)
				return err
			})
			if err != nil {
				break
			}
			if (first || revision != last) && !yield(e.View, nil) {
				return
			}
			last = revision
			_, err = replica.Wait(ctx, g.replica, changed)
		}
		if ctx.Err() == nil {
			yield(View{}, outcome.With("watch", g.name, err, outcome.NotDone))
		}
	}
}

// Revoke asks the member with this token to leave, and does not wait until it has left. The member's
// context ends with ErrRevoked. The member keeps its position until it has left or its session has
// ended (S13). With [ByPID], a member that does not lead yet is removed at once. The error is
// ErrNoMember if no member has the token.
func (g *Group) Revoke(ctx context.Context, token uint64) error {
	err := g.queues.Revoke(ctx, g.queue(), token)
	if errors.Is(err, queue.ErrLost) {
		return notDone("revoke", g.name, ErrNoMember)
	}
	return err
}
