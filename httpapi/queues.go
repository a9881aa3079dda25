package httpapi

import (
	"context"
	"encoding/json"
	"iter"
	"math"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/remote"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kv"
)

const (
	// maxSlots bounds the slots in one description of a queue. The client's own slots come on top,
	// up to the same number.
	maxSlots = 1000
	// maxSlotData bounds their data, in bytes, unless a single slot has more.
	maxSlotData = 1 << 20
)

// filter says which slots a request asks for, beside those of the client itself.
type filter struct {
	name  string // Self applies only to slots with this name; "": to all of the client's
	after uint64 // the number of slots to skip
	first uint64 // the number of slots from there; 0: all
	token uint64 // only the slot with this token, if not 0
}

// ownOnly asks for no slots beside those of the client.
var ownOnly = filter{after: math.MaxUint64}

// has reports whether the request asks for a slot.
func (f filter) has(s Slot) bool {
	i := uint64(s.Position)
	if f.token != 0 {
		return s.Token == f.token
	}
	return s.Self || i >= f.after && (f.first == 0 || i-f.after < f.first)
}

// positions returns, in order, the positions of the slots that the request may ask for. The cost of
// a request depends on their number, not on the length of the queue.
func (f filter) positions(m *state.Machine, q state.Queue, by requester) (positions []int) {
	if f.token != 0 {
		if i, ok := q.Find(f.token); ok {
			return []int{i}
		}
		return nil
	}

	for i := f.after; i < uint64(len(q.Slots)) && (f.first == 0 || i-f.after < f.first); i++ {
		positions = append(positions, int(i))
	}
	if len(positions) == len(q.Slots) {
		return positions
	}

	for _, session := range by.sessions(m) {
		for token := range m.SessionTokens(session, q.Kind, q.Name) {
			i, _ := q.Find(token)
			positions = append(positions, i)
		}
	}
	slices.Sort(positions)
	return slices.Compact(positions)
}

func (f filter) apply(q *Queue) {
	all := q.Slots
	q.Slots = make([]Slot, 0, len(all))
	for _, s := range all {
		s.Self = s.Self && (f.name == "" || s.Name == f.name)
		if f.has(s) {
			q.Slots = append(q.Slots, s)
		} else {
			q.Omitted++
		}
	}
}

// shorten leaves out what makes q too long for one reply, and all data if maxData is 0.
func shorten(q *Queue, maxData int) {
	all, data := q.Slots, 0
	q.Slots = make([]Slot, 0, min(len(all), 2*maxSlots))
	for _, s := range all {
		if n := len(q.Slots); n >= maxSlots && !s.Self || n >= 2*maxSlots {
			q.Omitted++
			continue
		}

		if data += len(s.Data); data > maxData && (maxData == 0 || data > len(s.Data)) {
			s.Data, s.DataOmitted = nil, len(s.Data) > 0
		}
		q.Slots = append(q.Slots, s)
	}
}

// newSlot returns what clients see of a slot, and the client that the cluster knows it by. The data
// is that of the state, not a copy.
func newSlot(m *state.Machine, s *state.Slot) (slot Slot, client string) {
	bare := *s
	bare.Data = nil
	i := queue.Describe(m, &bare)
	session, _ := m.Session(s.Session)
	return Slot{
		Name:    i.Name,
		Node:    i.Node,
		Client:  decodeOwner(i.Client).name,
		Token:   i.Token,
		Session: s.Session,
		Data:    s.Data,
		Age:     Millis(i.Age),
		TTL:     Millis(time.Duration(session.TTL) * time.Millisecond),
		Revoked: i.Revoked,
	}, i.Client
}

// queueRequest is a request about one lock or group.
type queueRequest struct {
	*Handler
	remote.Replica
	name *statepb.QueueName
	by   requester
}

// lock serves /locks/{key}.
func (h *Handler) lock(w http.ResponseWriter, r *http.Request) error {
	return h.queue(w, r, statepb.QueueName_LOCK)
}

// group serves /groups/{group}.
func (h *Handler) group(w http.ResponseWriter, r *http.Request) error {
	return h.queue(w, r, statepb.QueueName_GROUP)
}

func (h *Handler) queue(w http.ResponseWriter, r *http.Request, kind statepb.QueueName_Kind) error {
	name := keyOf(r)
	if strings.HasSuffix(r.URL.EscapedPath(), "/") { // an encoded slash is part of the name
		name = strings.TrimSuffix(name, "/")
	}
	if name == "" || !utf8.ValidString(name) {
		return invalid("the name is empty or not UTF-8")
	}

	by, err := newRequester(r)
	if err != nil {
		return err
	}

	q := &queueRequest{h, h.replica(r), &statepb.QueueName{Kind: kind, Name: name}, by}
	switch {
	case r.Method == http.MethodPost:
		return q.enter(w, r)
	case r.Method == http.MethodPut, r.Method == http.MethodPatch:
		return q.update(w, r)
	case r.Method == http.MethodDelete:
		return q.leave(w, r)
	case r.Method == http.MethodGet && wantsEvents(r):
		return q.stream(w, r)
	}
	return q.show(w, r)
}

// read returns the slots that f asks for, with everything that was acknowledged before the call.
func (q *queueRequest) read(ctx context.Context, f filter) (Queue, error) {
	if err := q.Barrier(ctx); err != nil {
		return Queue{}, err
	}
	return q.local(f)
}

// ownSlot is a slot of the requester, with the details that clients do not see.
type ownSlot struct {
	Slot
	member string // its name in the replicated state
	limit  uint64 // with which it was taken
}

// readOwn is like read, but returns only the requester's slots, and the revision of the queue.
func (q *queueRequest) readOwn(ctx context.Context) (own []ownSlot, revision kv.Revision, err error) {
	if err := q.Barrier(ctx); err != nil {
		return nil, 0, err
	}

	err = q.View(func(m *state.Machine) {
		found, _ := m.Queue(q.name.Kind, q.name.Name)
		all := describeQueue(m, found, ownOnly.positions(m, found, q.by), q.by, m.Time())
		revision = all.Revision
		for _, s := range all.Slots {
			own = append(own, ownSlot{s, found.Slots[s.Position].Member, found.Slots[s.Position].Limit})
		}
	})
	return own, revision, err
}

// local returns the slots that f asks for, as this node has them.
func (q *queueRequest) local(f filter) (all Queue, err error) {
	now := q.Status().AgreedTime
	err = q.View(func(m *state.Machine) {
		found, _ := m.Queue(q.name.Kind, q.name.Name)
		found.Name = q.name.Name // of an empty one, too
		all = describeQueue(m, found, f.positions(m, found, q.by), q.by, now)
	})
	f.apply(&all)
	return all, err
}

// newQueue returns what a client sees of a queue, with the first of its slots or all. now is the
// agreed time.
func newQueue(m *state.Machine, found state.Queue, slots []*state.Slot, by requester, now uint64) Queue {
	positions := make([]int, len(slots))
	for i := range positions {
		positions[i] = i
	}
	return describeQueue(m, found, positions, by, now)
}

// describeQueue is newQueue for the slots at these positions.
func describeQueue(m *state.Machine, found state.Queue, positions []int, by requester, now uint64) Queue {
	q := Queue{
		Name:     found.Name,
		Limit:    int(found.Limit()),
		Revision: kv.Revision(m.LastChange(found.Name)),
		Slots:    make([]Slot, len(positions)),
		Omitted:  len(found.Slots) - len(positions),
	}

	holding := found.Holding()
	for i, position := range positions {
		s := found.Slots[position]
		slot, client := newSlot(m, s)
		slot.Position, slot.Holds, slot.Self = position, position < holding, by.owns(s.Session, client)
		slot.Age += Millis(time.Duration(now-min(now, m.Time())) * time.Millisecond)
		q.Slots[i] = slot
	}
	return q
}

// show answers with the names of the holders, or with explain=true with all slots.
func (q *queueRequest) show(w http.ResponseWriter, r *http.Request) error {
	p := parse(r, "name", "limit", "explain", "data", "after", "token", "stale", "timeout")
	stale := p.flag("stale")
	explain, f := p.flag("explain"), filter{
		name:  p.text("name"),
		after: p.number("after"),
		first: p.number("limit"),
		token: p.number("token"),
	}

	data := p.flag("data")
	if !explain && (f.after+f.token != 0 || data) {
		p.fail("after, token and data are for explain=true")
	}

	ctx, err := p.context(r)
	if err != nil {
		return err
	}

	var all Queue
	if stale {
		all, err = q.local(f)
	} else {
		all, err = q.read(ctx, f)
	}

	if err != nil {
		return err
	}
	setRevision(w, all.Revision)
	if explain {
		maxData := 0
		if data || f.token != 0 {
			maxData = maxSlotData
		}
		return reply(w, withPlaces(all, maxData))
	}

	names := []string{}
	for _, s := range all.Slots {
		if !s.Holds || f.first > 0 && uint64(s.Position) >= f.first {
			break
		}
		if s.Self {
			s.Name = "*"
		}
		names = append(names, s.Name)
	}

	body, _ := json.Marshal(names) // strings always encode
	writeBody(w, http.StatusOK, body)
	return nil
}

// stream sends the queue, and again after each change of the slots that the request asks for.
func (q *queueRequest) stream(w http.ResponseWriter, r *http.Request) error {
	p := parse(r, "name", "limit", "token")
	f := filter{name: p.text("name"), first: p.number("limit"), token: p.number("token")}
	if p.err != nil {
		return p.err
	}

	var last *Queue
	return serveStream(q.Handler, w, r, func(s *eventStream, now Queue) error {
		now = withPlaces(now, maxSlotData)
		compare := Queue{Limit: now.Limit, Slots: slices.Clone(now.Slots)}
		for i := range compare.Slots {
			compare.Slots[i].Age = 0
		}
		if last != nil && reflect.DeepEqual(*last, compare) {
			return nil
		}
		last = &compare
		return s.sendEncoded(q.events.encode("", httpwire.EventView, &now, slotData(now)...))
	}, func(ctx context.Context) iter.Seq2[Queue, error] { return q.watch(ctx, f) })
}

// watch returns the slots that f asks for, and again after each change.
func (q *queueRequest) watch(ctx context.Context, f filter) iter.Seq2[Queue, error] {
	return func(yield func(Queue, error) bool) {
		changed, cancel := q.Subscribe(q.name.Name)
		defer cancel()
		all, err := q.read(ctx, f)
		for yield(all, err) && err == nil {
			select {
			case <-changed:
				err = replica.Follow(ctx, q.Replica, changed, func() (err error) {
					all, err = q.local(f)
					return err
				})
				if ctx.Err() != nil {
					return
				}
			case <-ctx.Done():
				return
			case <-q.Context().Done():
				err = context.Cause(q.Context())
			}
		}
	}
}
