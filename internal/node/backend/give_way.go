package backend

import (
	"context"
	"iter"
	"sync"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/raft/draining"
	"github.com/kith-go/kith/internal/raft/state"
)

// WatchMember is [Queue.Watch] for the holder of the member with f.Token, in a group with this many
// leaders. When the member must give way because the agent of its session drains, the stream shows it
// as revoked. That changes nothing in the cluster: the holder leaves by itself.
func (q *Queue) WatchMember(ctx context.Context, f Filter, node *draining.Node, leaders int) iter.Seq2[client.Queue, error] {
	member := draining.Member{Replica: q.replica, Node: node, Group: q.name.Name, Token: f.Token, Leaders: leaders}

	return func(yield func(client.Queue, error) bool) {
		removeWork := node.AddWork(member.Work)
		var following sync.WaitGroup
		defer following.Wait()
		watching, cancel := context.WithCancel(ctx)
		defer cancel()

		due := false
		following.Go(func() {
			due = member.AwaitTurn(watching)
			cancel()
		})

		for view, err := range q.Watch(watching, f) {
			if err != nil && watching.Err() != nil {
				break
			}
			if !yield(view, err) {
				removeWork()
				return
			}
		}
		cancel()
		following.Wait()
		if removeWork(); !due {
			return
		}

		q.trackUntilLeft(member)
		for view, err := range q.Watch(ctx, f) {
			for i := range view.Slots {
				view.Slots[i].Revoked = true
			}
			if !yield(view, err) {
				return
			}
		}
	}
}

// trackUntilLeft counts a member as work of the node while it is in its group. Its holder closes the
// stream before it stops its work.
func (q *Queue) trackUntilLeft(member draining.Member) {
	member.Node.AddWorkWhile(member.Work, func() (present bool) {
		_ = q.replica.View(func(m *state.Machine) { // without a state, nothing leads
			group, _ := m.Queue(q.name.Kind, q.name.Name)
			_, present = group.Find(member.Token)
		})
		return present
	})
}

// Hurry returns a context with which a removal does not wait for the work of its nodes.
func Hurry(ctx context.Context) context.Context { return draining.Hurry(ctx) }
