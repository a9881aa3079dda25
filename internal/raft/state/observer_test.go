package state

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

const (
	goldenObserverLog      = "testdata/observers-log.txt"
	goldenObserverSnapshot = "testdata/observers-snapshot.txt"
)

func observerBatch(n uint64) *statepb.Batch {
	o := &statepb.Observer{Id: ObserverID(n), Name: fmt.Sprint("web-", n), Incarnation: n + 1, Addr: "10.0.0.9:8318", MessagePort: 7318}
	return &statepb.Batch{Proposer: o.Id, Registration: &statepb.Registration{Member: o.Id, Observer: o}}
}

func removeObservers(numbers ...uint64) *statepb.Command {
	remove := &statepb.RemoveObservers{}
	for _, n := range numbers {
		remove.Ids = append(remove.Ids, ObserverID(n))
	}
	return &statepb.Command{Op: &statepb.Command_RemoveObservers{RemoveObservers: remove}}
}

// fleet is a machine with one registered member.
type fleet struct {
	*Machine
	t   *testing.T
	seq uint64
}

func newFleet(t *testing.T, feature uint64) *fleet {
	c := cluster()
	c.Feature = feature
	m, err := Bootstrap(c, 1, 1)
	if err != nil {
		t.Fatal(err)
	}

	f := &fleet{Machine: m, t: t}
	f.batches(&statepb.Batch{Registration: &statepb.Registration{Member: 1, Incarnation: 1}})
	return f
}

func (f *fleet) batches(batches ...*statepb.Batch) Outcome {
	f.t.Helper()
	data, _ := (&statepb.Entry{Term: 1, Batches: batches}).MarshalVT()
	out, err := f.Apply(f.Index()+1, 1, data)
	if err != nil {
		f.t.Fatal(err)
	}
	return out
}

// do applies a command of a node.
func (f *fleet) do(node uint64, c *statepb.Command) *statepb.Result {
	f.t.Helper()
	f.seq++
	batch := &statepb.Batch{Proposer: f.ProposerOf(node), Low: f.seq, Commands: []*statepb.Command{numbered(f.seq, c)}}
	return f.batches(batch).Answers[0].Result.Message()
}

func TestObserversShareAnEntry(t *testing.T) {
	f := newFleet(t, ObserverFeature)
	out := f.batches(observerBatch(3), observerBatch(1), observerBatch(2), observerBatch(1))

	proposers := make(map[uint64]bool)
	for _, a := range out.Answers {
		proposers[a.Result.Message().GetRevision()] = a.Result.Code() == statepb.Result_OK
	}
	if len(proposers) != 3 || len(f.Observers()) != 3 || !out.Observers || f.NodeName(ObserverID(2)) != "web-2" {
		t.Errorf("proposers %v, observers %v", proposers, f.Observers())
	}
}

func TestObserverRefusals(t *testing.T) {
	full := newFleet(t, ObserverFeature)
	for n := range uint64(MaxObservers) {
		full.batches(observerBatch(100 + n))
	}
	changed := func(change func(*statepb.Observer)) *statepb.Batch {
		b := observerBatch(1)
		change(b.Registration.Observer)
		return b
	}

	for _, c := range []struct {
		fleet *fleet
		batch *statepb.Batch
		want  string
	}{
		{newFleet(t, 1), observerBatch(1), "feature level 2"},
		{full, observerBatch(1), "1024 observers, which is the limit"},
		{newFleet(t, 2), changed(func(o *statepb.Observer) { o.Id = 1 }), "invalid ID"},
		{newFleet(t, 2), changed(func(o *statepb.Observer) { o.Name = "" }), "empty name"},
		{newFleet(t, 2), changed(func(o *statepb.Observer) { o.Addr = "web" }), "ip:port"},
	} {
		before := len(c.fleet.Observers())
		result := c.fleet.batches(c.batch).Answers[0].Result.Message()
		if !strings.Contains(result.GetDetail(), c.want) || len(c.fleet.Observers()) != before {
			t.Errorf("want a refusal with %q, got %v", c.want, result)
		}
	}
}

// TestObserverWithSessionStays: its locks must not pass on before its session has ended (S11).
func TestObserverWithSessionStays(t *testing.T) {
	f, id := newFleet(t, ObserverFeature), ObserverID(1)
	f.batches(observerBatch(1))
	own := f.do(id, openSession(id, "", 5000)).GetRevision()
	client := f.do(id, openSession(id, "client", 5000)).GetRevision()

	f.do(1, removeObservers(1))
	if node, _ := f.SessionOwner(own); node != "web-1" {
		t.Fatalf("the owner of the session is %q", node)
	}

	f.do(1, endSession(own))
	f.do(1, removeObservers(1))
	if _, open := f.Session(client); !open || len(f.Observers()) != 0 {
		t.Errorf("the client's session is open: %v; observers: %v", open, f.Observers())
	}
}

// TestLateCommandOfRemovedObserver: a registration and a command that arrive again after the removal
// do not repeat the command (S8).
func TestLateCommandOfRemovedObserver(t *testing.T) {
	f := newFleet(t, ObserverFeature)
	f.batches(observerBatch(1))
	write := &statepb.Batch{Proposer: f.ProposerOf(ObserverID(1)), Commands: []*statepb.Command{txn(opPut("k", "v"))}}
	f.batches(write)
	f.do(1, removeObservers(1))

	out := f.batches(observerBatch(1), write)
	if code := out.Answers[1].Result.Code(); code != statepb.Result_UNKNOWN_PROPOSER {
		t.Errorf("the repeated write: %v", code)
	}
}

func TestObserversLeaveNothingBehind(t *testing.T) {
	f := newFleet(t, ObserverFeature)
	size := func() int { return len(snapshotBytes(t, f.Snapshot())) }

	var early int
	for n := range uint64(5000) {
		id := ObserverID(n)
		f.batches(observerBatch(n))
		f.do(id, endSession(f.do(id, openSession(id, "", 5000)).GetRevision()))
		f.do(1, removeObservers(n))
		if n == 100 {
			early = size()
		}
	}

	if size() > early+16 || len(f.proposers)+len(f.memberProposers)+len(f.nodeSessions) != 2 {
		t.Errorf("the snapshot has grown from %d to %d bytes; %d proposers, sessions of %d nodes", early, size(), len(f.proposers), len(f.nodeSessions))
	}
}

func TestNewClusterHasNoObservers(t *testing.T) {
	f := newFleet(t, ObserverFeature)
	f.batches(observerBatch(1))
	if err := f.StartCluster(cluster(), 0); err != nil {
		t.Fatal(err)
	}
	if m := restored(t, snapshotBytes(t, f.Snapshot())); len(m.Observers()) != 0 {
		t.Errorf("observers: %v", m.Observers())
	}
}

// goldenObservers contain what feature level 2 has added.
func goldenObservers() []*statepb.Entry {
	commands := func(proposer uint64, all ...*statepb.Command) *statepb.Entry {
		for i, c := range all {
			c.Seq = uint64(i + 1)
		}
		return &statepb.Entry{Term: 1, Batches: []*statepb.Batch{{Proposer: proposer, Commands: all}}}
	}
	return []*statepb.Entry{
		{Term: 1, Batches: []*statepb.Batch{{Registration: &statepb.Registration{Member: 1, Incarnation: 7}}}},
		commands(2, raiseFeature(2)), // revision 1
		{Term: 1, Batches: []*statepb.Batch{observerBatch(8), observerBatch(9)}},
		commands(ObserverID(2), openSession(ObserverID(8), "", 5000), removeObservers(8, 9)),
	}
}

// TestGoldenObservers is TestGolden for feature level 2.
func TestGoldenObservers(t *testing.T) {
	m, err := Bootstrap(cluster(), 1, 1)
	if err != nil {
		t.Fatal(err)
	}

	var log [][]byte
	for _, e := range goldenObservers() {
		data, _ := e.MarshalVT()
		log = append(log, data)
		if _, err := m.Apply(m.Index()+1, 1, data); err != nil {
			t.Fatal(err)
		}
	}
	snapshot := snapshotBytes(t, m.Snapshot())
	if *update {
		write(t, goldenObserverLog, log...)
		write(t, goldenObserverSnapshot, snapshot)
	}

	if !bytes.Equal(bytes.Join(stored(t, goldenObserverLog), nil), bytes.Join(log, nil)) {
		t.Error("the entries are encoded differently than before")
	}
	want := storedOne(t, goldenObserverSnapshot)
	if !bytes.Equal(snapshot, want) {
		t.Errorf("the log leads to another snapshot than before:\n%v\nwas\n%v", split(t, snapshot), split(t, want))
	}
	if again := restored(t, want); len(again.Observers()) != 1 || !bytes.Equal(snapshotBytes(t, again.Snapshot()), want) {
		t.Errorf("restoring the snapshot changes it; observers: %v", again.Observers())
	}
}
