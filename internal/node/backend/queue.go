package backend

import (
	"context"
	"iter"
	"log/slog"
	"slices"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kv"
)

// Kind says whether a queue is a lock or a group.
type Kind = statepb.QueueName_Kind

// The kinds of queues.
const (
	Lock  = statepb.QueueName_LOCK
	Group = statepb.QueueName_GROUP
)

// Queue is a lock or a group, as one requester sees it.
type Queue struct {
	replica Replica
	name    *statepb.QueueName
	by      Requester
	log     *slog.Logger
}

// Queue returns the lock or group with this name.
func (s State) Queue(kind Kind, name string, by Requester, log *slog.Logger) *Queue {
	return &Queue{s.replica, &statepb.QueueName{Kind: kind, Name: name}, by, log}
}

// Page selects queues by name.
type Page struct {
	Prefix, After string
	Queues, Slots int // how many queues, at least 1, and how many slots of each
}

// Queues returns a page of the queues that have slots, without their data. next is After for the
// next page, "" if there is none.
func (s State) Queues(kind Kind, page Page, by Requester) (all []client.Queue, next string, err error) {
	first := make([]int, page.Slots)
	for i := range first {
		first[i] = i
	}

	now := s.replica.Status().AgreedTime
	err = s.replica.View(func(m *state.Machine) {
		for found := range m.Queues(kind, page.Prefix, page.After) {
			if len(all) == page.Queues {
				next = all[len(all)-1].Name
				return
			}

			q := describeQueue(m, found, first[:min(len(first), len(found.Slots))], by, now)
			for i := range q.Slots {
				q.Slots[i].Data = nil // it may be large
			}
			all = append(all, q)
		}
	})
	return all, next, err
}

// Read returns the slots that f asks for, with everything that was acknowledged before the call.
func (q *Queue) Read(ctx context.Context, f Filter) (client.Queue, error) {
	if err := q.replica.Barrier(ctx); err != nil {
		return client.Queue{}, err
	}
	return q.Local(f)
}

// Local returns the slots that f asks for, as this node has them.
func (q *Queue) Local(f Filter) (all client.Queue, err error) {
	now := q.replica.Status().AgreedTime
	err = q.replica.View(func(m *state.Machine) {
		found, _ := m.Queue(q.name.Kind, q.name.Name)
		found.Name = q.name.Name // also set for an empty queue
		all = describeQueue(m, found, f.positions(m, found, q.by), q.by, now)
	})
	f.Apply(&all)
	return all, err
}

// Watch returns the slots that f asks for, and again after each change.
func (q *Queue) Watch(ctx context.Context, f Filter) iter.Seq2[client.Queue, error] {
	return func(yield func(client.Queue, error) bool) {
		changed, cancel := replica.SubscribeName(q.replica, q.name.Name)
		defer cancel()
		all, err := q.Read(ctx, f)
		for yield(all, err) && err == nil {
			select {
			case <-changed:
				err = replica.Follow(ctx, q.replica, changed, func() (err error) {
					all, err = q.Local(f)
					return err
				})
				if ctx.Err() != nil {
					return
				}
			case <-ctx.Done():
				return
			case <-q.replica.Context().Done():
				err = context.Cause(q.replica.Context())
			}
		}
	}
}

// OwnSlot is a slot of the requester, with the details that clients do not see.
type OwnSlot struct {
	client.Slot
	limit uint64 // the limit with which the slot was taken
}

// Match selects slots by their token and their name in the replicated state. It must not block.
type Match func(token uint64, member string) bool

// ReadOwn is like Read, but returns only the requester's slots that match, and the revision of the
// queue. A session can have thousands of slots, so it describes no others.
func (q *Queue) ReadOwn(ctx context.Context, match Match) (own []OwnSlot, revision kv.Revision, err error) {
	if err := q.replica.Barrier(ctx); err != nil {
		return nil, 0, err
	}

	err = q.replica.View(func(m *state.Machine) {
		found, _ := m.Queue(q.name.Kind, q.name.Name)
		positions := slices.DeleteFunc(ownOnly.positions(m, found, q.by), func(i int) bool {
			s := found.Slots[i]
			return !match(s.Token, s.Member) && !match(s.FencingToken(), s.Member)
		})

		all := describeQueue(m, found, positions, q.by, m.Time())
		revision = all.Revision
		for _, s := range all.Slots {
			own = append(own, OwnSlot{s, found.Slots[s.Position].Limit})
		}
	})
	return own, revision, err
}

// Has reports whether this node's copy of the queue has a slot of the requester with that name.
func (q *Queue) Has(member string) (found bool) {
	_ = q.replica.View(func(m *state.Machine) { // without a state it has none
		all, _ := m.Queue(q.name.Kind, q.name.Name)
		found = slices.ContainsFunc(ownOnly.positions(m, all, q.by), func(i int) bool { return all.Slots[i].Member == member })
	})
	return found
}

// describeQueue returns what a client sees of the slots at these positions. now is the agreed time.
func describeQueue(m *state.Machine, found state.Queue, positions []int, by Requester, now uint64) client.Queue {
	q := client.Queue{
		Name:     found.Name,
		Limit:    int(found.Limit()),
		Revision: kv.Revision(m.LastChange(found.Name)),
		Slots:    make([]client.Slot, len(positions)),
		Omitted:  len(found.Slots) - len(positions),
	}

	holding := found.Holding()
	for i, position := range positions {
		s := found.Slots[position]
		slot, owner := newSlot(m, s)
		slot.Position, slot.Holds, slot.Self = position, position < holding, by.owns(s.Session, owner)
		slot.Age += client.Millis(time.Duration(now-min(now, m.Time())) * time.Millisecond)
		slot.Held = client.Millis(queue.HeldFor(s, now))
		q.Slots[i] = slot
	}
	return q
}

// newSlot returns what clients see of a slot, and the client that the cluster knows it by. The
// slot's data is shared with the state, not copied.
func newSlot(m *state.Machine, s *state.Slot) (slot client.Slot, owner string) {
	bare := *s
	bare.Data = nil
	i := queue.Describe(m, &bare)

	attempt := ""
	if i.Client != "" {
		attempt = attemptOf(s)
	}
	return client.Slot{
		Name:      i.Name,
		Node:      i.Node,
		Client:    DecodeOwner(i.Client).Name,
		Token:     i.Token,
		LeadToken: s.LeadToken,
		Session:   s.Session,
		Attempt:   attempt,
		Data:      s.Data,
		Age:       client.Millis(i.Age),
		Held:      client.Millis(i.Held),
		TTL:       client.Millis(i.TTL),
		Revoked:   i.Revoked,
	}, i.Client
}
