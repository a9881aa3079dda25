package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// line returns the members of a queue, with holders in capitals, and ! after revoked ones.
func (f *feed) line(name *statepb.QueueName) string {
	f.t.Helper()
	q, ok := f.m.Queue(name.Kind, name.Name)
	if !ok {
		return ""
	}
	var all []string
	for i, s := range q.Slots {
		member := s.Member
		if i < q.Holding() {
			member = strings.ToUpper(member)
		}
		if s.Revoked {
			member += "!"
		}
		all = append(all, member)
	}
	return strings.Join(all, " ")
}

func (f *feed) expect(name *statepb.QueueName, line string) {
	f.t.Helper()
	if got := f.line(name); got != line {
		f.t.Errorf("the queue is %q, want %q", got, line)
	}
}

// TestEnterRefusals tests all errors of entering.
func TestEnterRefusals(t *testing.T) {
	f := newFeed(t)
	s, lock, group := f.session(1, ""), lockNamed("l"), groupNamed("g")
	f.ok(setLimits(&statepb.Limits{QueueSlots: 3, KeyBytes: 64, ValueBytes: 1024}))
	for _, member := range []string{"a", "b", "c"} {
		f.ok(enter(&statepb.Enter{Queue: lock, Session: s, Member: member, Limit: 1, Data: []byte("secret")}))
	}
	f.ok(enter(&statepb.Enter{Queue: group, Session: s, Member: "a", Limit: 0}))
	long := strings.Repeat("x", 65)
	for _, c := range []struct {
		code statepb.Result_Code
		do   *statepb.Enter
	}{
		{statepb.Result_QUEUE_FULL, &statepb.Enter{Queue: lock, Session: s, Member: "d", Limit: 1}},
		{statepb.Result_LIMIT_MISMATCH, &statepb.Enter{Queue: lock, Session: s, Member: "a", Limit: 2}},
		{statepb.Result_LIMIT_MISMATCH, &statepb.Enter{Queue: group, Session: s, Member: "b", Limit: 1}},
		{statepb.Result_NO_SESSION, &statepb.Enter{Queue: lock, Session: s + 1000, Member: "d", Limit: 1}},
		{statepb.Result_NO_SESSION, &statepb.Enter{Queue: lockNamed("new"), Member: "d", Limit: 1}},
		{statepb.Result_INVALID, &statepb.Enter{Queue: lockNamed("new"), Session: s, Member: "d"}},
		{statepb.Result_INVALID, &statepb.Enter{Queue: lockNamed(""), Session: s, Member: "d", Limit: 1}},
		{statepb.Result_INVALID, &statepb.Enter{Session: s, Member: "d", Limit: 1}},
		{statepb.Result_INVALID, &statepb.Enter{Queue: lockNamed("new"), Session: s, Limit: 1}},
		{statepb.Result_INVALID, &statepb.Enter{Queue: lockNamed("new"), Session: s, Member: "\xff", Limit: 1}},
		{statepb.Result_TOO_LARGE, &statepb.Enter{Queue: lockNamed(long), Session: s, Member: "d", Limit: 1}},
		{statepb.Result_TOO_LARGE, &statepb.Enter{Queue: lockNamed("new"), Session: s, Member: long, Limit: 1}},
		{statepb.Result_TOO_LARGE, &statepb.Enter{Queue: lockNamed("new"), Session: s, Member: "d", Limit: 1, Data: make([]byte, 1025)}},
	} {
		r := f.want(c.code, enter(c.do))
		if c.code == statepb.Result_LIMIT_MISMATCH && c.do.Queue == lock && r.Limit != 1 {
			t.Errorf("the answer has the wrong limit: %v", r)
		}
	}
	r := f.want(statepb.Result_NOT_HELD, enter(&statepb.Enter{Queue: lock, Session: s, Member: "d", Limit: 1, OnlyIfHeld: true}))
	if r.Holder.GetMember() != "a" || r.Holder.Token == 0 || r.Holder.Session != s || len(r.Holder.Data) > 0 || r.Limit != 1 {
		t.Errorf("not held: %v", r)
	}
	f.expect(lock, "A b c")
	if _, ok := f.m.Queue(statepb.QueueName_LOCK, "new"); ok {
		t.Error("a refusal left a queue")
	}
}

// TestLimitsDiffer: while another limit is rolled out, no holder shares with more than its own limit
// allows, and no waiter overtakes another.
func TestLimitsDiffer(t *testing.T) {
	for _, kind := range []func(string) *statepb.QueueName{lockNamed, groupNamed} {
		f := newFeed(t)
		s, q := f.session(1, ""), kind("q")
		in := func(member string, limit uint64, line string) {
			t.Helper()
			f.ok(enter(&statepb.Enter{Queue: q, Session: s, Member: member, Limit: limit}))
			f.expect(q, line)
		}
		out := func(member, line string) {
			t.Helper()
			f.ok(leave(&statepb.Leave{Queue: q, Session: s, Member: member}))
			f.expect(q, line)
			f.restart()
		}
		in("a", 2, "A")
		in("b", 2, "A B")
		in("c", 2, "A B c")
		out("a", "B C")
		in("d", 3, "B C d") // with the new limit, behind two with the old one
		in("e", 3, "B C d e")
		in("f", 3, "B C d e f")
		out("b", "C D e f")
		out("c", "D E F")     // the last one with the limit 2 has left
		in("g", 2, "D E F g") // and enters again
		in("h", 3, "D E F g h")
		out("d", "E F g h") // it would be the third
		out("e", "F G h")
		out("f", "G H")
		in("i", 1, "G H i")
		f.want(statepb.Result_NOT_HELD, enter(&statepb.Enter{Queue: q, Session: s, Member: "j", Limit: 9, OnlyIfHeld: true}))
		out("i", "G H")
		f.want(statepb.Result_NOT_HELD, enter(&statepb.Enter{Queue: q, Session: s, Member: "j", Limit: 9, OnlyIfHeld: true}))
		out("g", "H")
		f.want(statepb.Result_NOT_HELD, enter(&statepb.Enter{Queue: q, Session: s, Member: "j", Limit: 1, OnlyIfHeld: true}))
		f.ok(enter(&statepb.Enter{Queue: q, Session: s, Member: "j", Limit: 2, OnlyIfHeld: true}))
		f.expect(q, "H J")
	}
}

// TestOnlyIfHeld: a slot is added only if it holds at once.
func TestOnlyIfHeld(t *testing.T) {
	f := newFeed(t)
	s, lock, group := f.session(1, ""), lockNamed("l"), groupNamed("g")
	for _, member := range []string{"a", "b"} {
		f.ok(enter(&statepb.Enter{Queue: lock, Session: s, Member: member, Limit: 2, OnlyIfHeld: true, Precedence: 9}))
		f.ok(enter(&statepb.Enter{Queue: group, Session: s, Member: member, OnlyIfHeld: true}))
	}
	f.want(statepb.Result_NOT_HELD, enter(&statepb.Enter{Queue: lock, Session: s, Member: "c", Limit: 2, OnlyIfHeld: true}))
	f.ok(enter(&statepb.Enter{Queue: group, Session: s, Member: "c", OnlyIfHeld: true}))
	f.expect(lock, "A B")
	f.expect(group, "A B C")
}

// TestPrecedence: precedence orders slots that wait, and never displaces a holder.
func TestPrecedence(t *testing.T) {
	f := newFeed(t)
	s, group, open := f.session(1, ""), groupNamed("g"), groupNamed("open")
	for _, m := range []struct {
		member     string
		precedence uint64
		line       string
	}{
		{"i", 9, "I"},
		{"h", 8, "I H"},
		{"e", 5, "I H e"},
		{"c", 3, "I H c e"},
		{"f", 5, "I H c e f"},
		{"a", 0, "I H a c e f"},
		{"d", 3, "I H a c d e f"},
		{"b", 0, "I H a b c d e f"},
	} {
		r := f.ok(enter(&statepb.Enter{Queue: group, Session: s, Member: m.member, Limit: 2, Precedence: m.precedence}))
		f.expect(group, m.line)
		q, _ := f.m.Queue(statepb.QueueName_GROUP, "g")
		if at, ok := q.Find(r.Token); !ok || uint64(at) != r.Position {
			t.Errorf("%s got position %d, but is at %d", m.member, r.Position, at)
		}
		f.ok(enter(&statepb.Enter{Queue: open, Session: s, Member: m.member, Precedence: m.precedence}))
		f.restart()
	}
	f.expect(open, "I H E C F A D B") // all hold: order of arrival
	f.ok(leave(&statepb.Leave{Queue: group, Session: s, Member: "i"}))
	f.expect(group, "H A b c d e f")
	f.ok(enter(&statepb.Enter{Queue: group, Session: s, Member: "i", Limit: 2, Precedence: 1}))
	f.expect(group, "H A b i c d e f")
}

// TestLeave: slots are removed by token or by member, but not for another session.
func TestLeave(t *testing.T) {
	f := newFeed(t)
	s, other, lock := f.session(1, ""), f.session(2, ""), lockNamed("l")
	tokens := map[string]uint64{}
	for _, member := range []string{"a", "b", "c"} {
		tokens[member] = f.ok(enter(&statepb.Enter{Queue: lock, Session: s, Member: member, Limit: 1})).Token
	}
	for _, l := range []*statepb.Leave{
		{Queue: lock, Token: tokens["a"] + 1000},
		{Queue: lock, Token: tokens["a"], Session: other},
		{Queue: lock, Token: tokens["a"], Member: "b"},
		{Queue: lockNamed("other"), Token: tokens["a"]},
		{Queue: groupNamed("l"), Token: tokens["a"]},
		{Queue: lock, Session: other, Member: "a"},
		{Queue: lock, Session: s, Member: "d"},
	} {
		f.want(statepb.Result_NO_SLOT, leave(l))
	}
	f.want(statepb.Result_NO_SESSION, leave(&statepb.Leave{Queue: lock, Session: 12345, Member: "a"}))
	f.want(statepb.Result_INVALID, leave(&statepb.Leave{Queue: lock}))
	f.want(statepb.Result_INVALID, leave(&statepb.Leave{Token: 1}))
	f.expect(lock, "A b c")
	f.ok(leave(&statepb.Leave{Queue: lock, Token: tokens["b"], Session: s, Member: "b"}))
	f.ok(leave(&statepb.Leave{Queue: lock, Token: tokens["a"]}))
	f.want(statepb.Result_NO_SLOT, leave(&statepb.Leave{Queue: lock, Token: tokens["a"]}))
	gone := f.ok(leave(&statepb.Leave{Queue: lock, Session: s, Member: "c"})).Revision
	if _, ok := f.m.Queue(statepb.QueueName_LOCK, "l"); ok {
		t.Error("an empty queue was not deleted")
	}
	if last := f.m.LastChange("l"); last != gone {
		t.Errorf("the last change of a deleted queue: %d, want %d", last, gone)
	}
	f.ok(enter(&statepb.Enter{Queue: lock, Session: s, Member: "a", Limit: 5})) // another limit is allowed in an empty queue
	if f.last.Changes[0].Previous != 0 {
		t.Errorf("a new queue had a previous revision: %+v", f.last.Changes[0])
	}
}

// TestRevoke: a holder keeps its slot until it leaves (S13). A waiting slot is removed.
func TestRevoke(t *testing.T) {
	f := newFeed(t)
	s, lock := f.session(1, ""), lockNamed("l")
	tokens := map[string]uint64{}
	for _, member := range []string{"a", "b", "c"} {
		tokens[member] = f.ok(enter(&statepb.Enter{Queue: lock, Session: s, Member: member, Limit: 1})).Token
	}
	revoked := f.ok(revoke(lock, tokens["a"])).Revision
	f.expect(lock, "A! b c")
	f.restart()
	if q, _ := f.m.Queue(statepb.QueueName_LOCK, "l"); q.Slots[0].Revision != revoked || q.Slots[0].Token != tokens["a"] {
		t.Errorf("the revoked slot: %+v", q.Slots[0])
	}
	f.ok(iff(conds{isHeld(lock, tokens["a"], 0)}, nil, nil)) // it still holds
	before := f.m.Revision()
	if f.ok(revoke(lock, tokens["a"])); f.m.Revision() != before {
		t.Error("revoking again is a change")
	}
	f.ok(revoke(lock, tokens["b"]))
	f.expect(lock, "A! c")
	f.want(statepb.Result_NO_SLOT, revoke(lock, tokens["b"]))
	f.want(statepb.Result_INVALID, revoke(nil, tokens["b"]))
	f.ok(leave(&statepb.Leave{Queue: lock, Token: tokens["a"]}))
	f.expect(lock, "C")
}

// TestUpdateSlot: only the data changes.
func TestUpdateSlot(t *testing.T) {
	f := newFeed(t)
	s, group := f.session(1, ""), groupNamed("g")
	token := f.ok(enter(&statepb.Enter{Queue: group, Session: s, Member: "a", Data: []byte("1")})).Token
	size := f.m.Size()
	r := f.ok(updateSlot(group, token, "22"))
	q, _ := f.m.Queue(statepb.QueueName_GROUP, "g")
	if slot := q.Slots[0]; string(slot.Data) != "22" || slot.Revision != r.Revision || slot.Token != token || f.m.Size() != size+1 {
		t.Errorf("slot: %+v, size %d, was %d", slot, f.m.Size(), size)
	}
	f.want(statepb.Result_NO_SLOT, updateSlot(group, token+1, "3"))
	f.want(statepb.Result_NO_SLOT, updateSlot(lockNamed("g"), token, "3"))
	f.want(statepb.Result_INVALID, updateSlot(groupNamed(""), token, "3"))
	f.ok(setLimits(&statepb.Limits{ValueBytes: 1024}))
	f.want(statepb.Result_TOO_LARGE, updateSlot(group, token, strings.Repeat("x", 1025)))
}

// TestSessionEnd: slots and ephemeral keys are deleted in one revision.
func TestSessionEnd(t *testing.T) {
	f := newFeed(t)
	s, other := f.session(1, ""), f.session(2, "")
	f.ok(txn(opPutFor("z", "", 0, s), opPutFor("a", "", 0, s), opPutFor("others", "", 0, other), opPutFor("kept", "", 0, s)))
	f.ok(txn(opPut("kept", "not ephemeral any more"), opPutFor("moved", "", 0, s)))
	f.ok(txn(opPutFor("moved", "", 0, other)))
	for _, e := range []*statepb.Enter{
		{Queue: lockNamed("l"), Session: s, Member: "a", Limit: 1},
		{Queue: lockNamed("l"), Session: other, Member: "a", Limit: 1},
		{Queue: lockNamed("l"), Session: s, Member: "b", Limit: 1},
		{Queue: groupNamed("g"), Session: s, Member: "a"},
		{Queue: lockNamed("m"), Session: s, Member: "a", Limit: 1},
	} {
		f.ok(enter(e))
	}
	f.restart()
	before := f.m.Revision()
	f.ok(endSession(s))
	var got []string
	for _, c := range f.last.Changes {
		got = append(got, fmt.Sprintf("%v %s", c.Kind, c.Name))
		if c.Revision != before+1 || c.Previous == 0 {
			t.Errorf("change: %+v", c)
		}
	}
	if fmt.Sprint(got) != "[DELETE a DELETE z QUEUE l QUEUE m QUEUE g]" {
		t.Errorf("changes: %v", got)
	}
	if f.keys() != "kept=not ephemeral any more moved= others=" {
		t.Errorf("keys: %s", f.keys())
	}
	f.expect(lockNamed("l"), "A")
	f.expect(groupNamed("g"), "")
	f.want(statepb.Result_NO_SESSION, endSession(s))
	f.ok(endSession(other))
	if f.keys() != "kept=not ephemeral any more" || f.m.sessions.Len() != 0 {
		t.Errorf("keys: %s", f.keys())
	}
	f.ok(txn(opDelete("kept")))
	if f.m.Size() != 0 {
		t.Errorf("an empty state has %d bytes", f.m.Size())
	}
}

// TestOpenSession tests the limits of sessions.
func TestOpenSession(t *testing.T) {
	f := newFeed(t)
	first := f.ok(openSession(1, "", 500)).Revision
	if got, ok := f.m.Session(first); !ok || got != (Session{ID: first, Member: 1, TTL: 500}) {
		t.Errorf("session: %+v, %v", got, ok)
	}
	f.want(statepb.Result_INVALID, openSession(1, "", 499))
	f.want(statepb.Result_INVALID, openSession(1, "", 0))
	f.want(statepb.Result_INVALID, openSession(1, "", 24*3600*1000+1))
	f.want(statepb.Result_INVALID, openSession(1, "\xff", 500))
	f.want(statepb.Result_NO_MEMBER, openSession(9, "", 500))
	client := f.ok(openSession(1, "client", 24*3600*1000)).Revision
	second := f.ok(openSession(1, "", 500)).Revision
	f.ok(openSession(2, "", 500))
	f.ok(setLimits(&statepb.Limits{Sessions: 4}))
	f.want(statepb.Result_TOO_MANY_SESSIONS, openSession(3, "", 500))
	f.restart()
	var own, all []uint64
	for s := range f.m.SessionsOf(1) {
		own = append(own, s.ID)
	}
	for s := range f.m.Sessions() {
		all = append(all, s.ID)
	}
	if fmt.Sprint(own) != fmt.Sprint([]uint64{first, second}) || len(all) != 4 || all[1] != client {
		t.Errorf("sessions of 1: %v; all: %v", own, all)
	}
}

// TestClientHasOneSession: a client has one session, whichever node opens it.
func TestClientHasOneSession(t *testing.T) {
	f := newFeed(t)
	first := f.ok(openSession(1, "client", 5000)).Revision
	if again := f.ok(openSession(2, "client", 9000)).Revision; again != first {
		t.Errorf("through another node it gets session %d, not %d", again, first)
	}
	other := f.ok(openSession(2, "other", 5000)).Revision
	f.restart()
	if got, ok := f.m.ClientSession("client"); !ok || got != (Session{ID: first, Member: 1, Client: "client", TTL: 5000}) {
		t.Errorf("session: %+v, %v", got, ok)
	}
	if got, ok := f.m.ClientSession(""); ok {
		t.Errorf("a client without an ID has %+v", got)
	}
	var after []uint64
	for s := range f.m.SessionsAfter(first) {
		after = append(after, s.ID)
	}
	if fmt.Sprint(after) != fmt.Sprint([]uint64{other}) {
		t.Errorf("opened after %d: %v", first, after)
	}
	f.ok(endSession(first))
	if _, ok := f.m.ClientSession("client"); ok {
		t.Error("an ended session is found")
	}
	if second := f.ok(openSession(3, "client", 5000)).Revision; second <= other {
		t.Errorf("the next session is %d", second)
	}
}

// TestNewIncarnationEndsSessions: a registration ends the sessions of the member's earlier process, but not those of its
// clients (S11).
func TestNewIncarnationEndsSessions(t *testing.T) {
	f := newFeed(t)
	if got := f.m.Incarnation(2); got != 0 {
		t.Errorf("before it registers it has incarnation %d", got)
	}
	f.register(2, 7)
	first, second := f.ok(openSession(2, "", 5000)).Revision, f.ok(openSession(2, "", 5000)).Revision
	client := f.ok(openSession(2, "client", 5000)).Revision
	theirs := f.ok(openSession(3, "", 5000)).Revision
	f.ok(txn(opPutFor("key", "of the second", 0, second)))
	for _, stale := range []uint64{7, 6} {
		f.register(2, stale)
		if _, ok := f.m.Session(first); !ok {
			t.Fatalf("registering as %d again ended the session", stale)
		}
	}
	out := f.apply(&statepb.Entry{Term: f.term, Batches: []*statepb.Batch{{Registration: &statepb.Registration{Member: 2, Incarnation: 8}}}})
	if fmt.Sprint(out.Ended) != fmt.Sprint([]uint64{first, second}) {
		t.Errorf("ended: %v, want %d and %d", out.Ended, first, second)
	}
	if f.keys() != "" {
		t.Errorf("keys: %s", f.keys())
	}
	for _, id := range []uint64{client, theirs} {
		if _, ok := f.m.Session(id); !ok {
			t.Errorf("session %d has ended, too", id)
		}
	}
	if got := f.m.Incarnation(2); got != 8 {
		t.Errorf("incarnation %d", got)
	}
	for range f.m.SessionsOf(2) {
		t.Error("it still has a session")
	}
}
