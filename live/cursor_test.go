package live

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// write adds one write to the ring, and returns its entries.
func (r *ring) write(records ...record) []*entry {
	entries := newEntries(r.head.revision+1, records)
	r.add(entries)
	return entries
}

func recordOf(kind recordKind, topics ...string) record { return record{kind, Event{Topics: topics}} }

func attached(r *ring, after position, topics ...string) *cursor {
	c := &cursor{ring: r, topics: topics, wake: make(chan struct{}, 1)}
	c.attach(after)
	return c
}

// ringOfUsers returns a ring with an event and a Disconnect for each user.
func ringOfUsers(users int) *ring {
	r := newRing("cluster", 1, time.Time{})
	for i := range users {
		r.write(recordOf(eventRecord, fmt.Sprint("user/", i)), recordOf(disconnectRecord, fmt.Sprint("user/", i)))
	}
	return r
}

// The cost of a stream must not depend on the events of other users. Here, a look at one panics.
func TestStreamTouchesOnlyItsOwnEntries(t *testing.T) {
	began := time.Now()
	r := ringOfUsers(100)
	want := slices.Clone(r.entries[100:102])
	clear(r.entries[:100])
	clear(r.entries[102:])

	got, reached, ok := attached(r, r.tail, "news", "user/50").read(make([]*entry, 0, batchEntries))
	if !slices.Equal(got, want) || reached != r.head || !ok {
		t.Errorf("got %v, up to %v, %t", got, reached, ok)
	}
	if !r.disconnectedSince(began, []string{"user/7"}) || r.disconnectedSince(began, []string{"news"}) {
		t.Error("disconnectedSince is wrong")
	}
}

// TestCursorsAgainstAFilter compares what cursors read with a filter of all entries, while the ring
// overflows.
func TestCursorsAgainstAFilter(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	someTopics := func() (topics []string) {
		for range 1 + random.IntN(4) {
			topics = append(topics, fmt.Sprint(random.IntN(1+random.IntN(40))))
		}
		return topics
	}

	r := newRing("cluster", 1, time.Time{})
	var all []*entry
	unread := make(map[*cursor][]*entry)
	expect := func(c *cursor, entries []*entry) {
		for _, e := range entries {
			if slices.ContainsFunc(e.topics, func(topic string) bool { return slices.Contains(c.topics, topic) }) {
				unread[c] = append(unread[c], e)
			}
		}
	}

	var cursors []*cursor
	for len(all) < 2*ringEntries {
		records := make([]record, 1+random.IntN(200))
		for i := range records {
			records[i] = recordOf(recordKind(1+random.IntN(2)), someTopics()...)
		}
		written := r.write(records...)
		all = append(all, written...)
		for _, c := range cursors {
			expect(c, written)
		}

		if random.IntN(10) == 0 {
			after := len(all) - 1 - random.IntN(len(r.entries))
			c := attached(r, all[after].position, slices.Compact(slices.Sorted(slices.Values(someTopics())))...)
			cursors = append(cursors, c)
			expect(c, all[after+1:])
		}

		for i, c := range cursors {
			for reads := random.IntN(1 + i%4*i); reads > 0 && len(c.wake) > 0; reads-- {
				<-c.wake
				got, reached, ok := c.read(make([]*entry, 0, batchEntries))
				if lost := len(unread[c]) > 0 && unread[c][0].compare(r.tail) <= 0; ok == lost {
					t.Fatalf("cursor %d: read reports %t", i, ok)
				}
				if !ok {
					wakeup.Signal(c.wake) // it fails again
					break
				}

				want, wantReached := unread[c], r.head
				if len(want) > batchEntries {
					want, wantReached = want[:batchEntries], want[batchEntries-1].position
				}
				if !slices.Equal(got, want) || reached != wantReached {
					t.Fatalf("cursor %d: got %d entries up to %v, want %d up to %v", i, len(got), reached, len(want), wantReached)
				}
				unread[c] = unread[c][len(got):]
			}
			if len(unread[c]) > 0 && len(c.wake) == 0 {
				t.Fatalf("cursor %d has unread entries, and no signal", i)
			}
		}
	}

	for _, c := range cursors {
		c.detach()
	}
	r.write(slices.Repeat([]record{recordOf(eventRecord, "last")}, ringEntries)...)
	if len(r.numbers) != 1 || len(r.disconnected) > 0 || r.hasStreams() {
		t.Errorf("the ring keeps %d topics, %d disconnects and %d subscribed topics", len(r.numbers), len(r.disconnected), len(r.subscriptions))
	}
}

// BenchmarkResume measures one stream that has missed its user's entries, among those of others.
func BenchmarkResume(b *testing.B) {
	for _, users := range []int{800, 8000} {
		b.Run(fmt.Sprint(users), func(b *testing.B) {
			r := ringOfUsers(users)
			for b.Loop() {
				c := attached(r, r.tail, "news", "user/7")
				c.read(make([]*entry, 0, batchEntries))
				c.detach()
			}
		})
	}
}
