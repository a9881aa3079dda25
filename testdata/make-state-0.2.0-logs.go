// This program is built inside the source of release 0.2.0, by make-state-0.2.0. It applies as many
// random logs as its argument says to the state machine of that release, and prints a line of JSON
// for each log. The tests of internal/raft/migrate compare with that.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/kith-go/kith/internal/state"
	pb "github.com/kith-go/kith/internal/state/statepb"
)

const (
	clusterID     = "0123456789abcdef0123456789abcdef"
	entriesPerLog = 300
)

// names are those of keys, events and queues.
var names = []string{"a", "a/1", "a/2", "b", "b/1", "c", "d", "e"}

// step is an entry, and the state after it.
type step struct {
	Term           uint64
	Data           []byte
	Revision, Time uint64
	Size           int64
	Sum            uint32 // of the keys without a session, and of the events
	Snapshot       []byte `json:",omitempty"`
}

func main() {
	logs, err := strconv.Atoi(os.Args[1])
	check(err)

	for seed := range uint64(logs) {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), seed: seed, term: 1, next: map[uint64]uint64{}}
		check(json.NewEncoder(os.Stdout).Encode(g.run()))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

type generator struct {
	*rand.Rand
	seed, term uint64
	m          *state.Machine
	proposers  []uint64
	next       map[uint64]uint64 // sequence numbers, by proposer
}

func (g *generator) run() (steps []step) {
	cluster := &pb.Cluster{Id: clusterID, Feature: 1}
	for i, name := range []string{"alpha", "bravo", "charlie", "delta"} {
		member := &pb.Member{RaftId: uint64(i + 1), Name: name, Pid: uint32(i + 1), Voter: i < 3}
		if member.Voter {
			member.Directory = fmt.Sprintf("%032d", i+1)
		}
		cluster.Members = append(cluster.Members, member)
	}

	var err error
	g.m, err = state.Found(cluster, 1, 1)
	check(err)

	for i := range entriesPerLog {
		var data []byte
		if i == 0 || g.rarely() {
			g.term++
		} else {
			data, err = g.entry(i).MarshalVT()
			check(err)
		}

		out, err := g.m.Apply(g.m.Index()+1, g.term, data)
		check(err)
		for _, a := range out.Answers {
			if a.Registration != nil && a.Result.Code == pb.Result_OK {
				g.proposers = append(g.proposers, a.Result.Revision)
			}
		}

		s := step{Term: g.term, Data: data, Revision: g.m.Revision(), Time: g.m.Time(), Size: g.m.Size(), Sum: g.sum()}
		if i%100 == 50 {
			var snapshot bytes.Buffer
			_, err := g.m.Snapshot().WriteTo(&snapshot)
			check(err)
			s.Snapshot = snapshot.Bytes()
		}
		steps = append(steps, s)
	}
	return steps
}

func (g *generator) sum() uint32 {
	sum := crc32.NewIEEE()
	for item := range g.m.Range("", "") {
		if item.Session == 0 {
			fmt.Fprintln(sum, item.Key, string(item.Value), item.Revision, item.Created, item.Expires)
		}
	}
	for _, name := range names {
		fmt.Fprintln(sum, g.m.Event(name))
	}
	return sum.Sum32()
}

func (g *generator) rarely() bool { return g.IntN(20) == 0 }

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

func (g *generator) entry(i int) *pb.Entry {
	e := &pb.Entry{Term: g.term, Time: uint64(i*100 + g.IntN(300))}
	if g.rarely() {
		e.Term--
	}
	if g.rarely() {
		e.Ended = []uint64{g.session(), g.session()}
	}

	for range g.IntN(3) {
		if len(g.proposers) == 0 || g.rarely() {
			r := &pb.Registration{Member: 1 + g.Uint64N(5), Incarnation: uint64(i/20 + g.IntN(3))}
			e.Batches = append(e.Batches, &pb.Batch{Registration: r})
		} else {
			e.Batches = append(e.Batches, g.batch())
		}
	}
	return e
}

func (g *generator) batch() *pb.Batch {
	id := pick(g, g.proposers[max(0, len(g.proposers)-3):]...)
	b := &pb.Batch{Proposer: id, Low: g.next[id] - min(g.next[id], g.Uint64N(6))}

	for range 1 + g.IntN(3) {
		c := g.command()
		g.next[id]++
		if c.Seq = g.next[id]; g.rarely() { // repeated, acknowledged, or beyond the window
			c.Seq = pick(g, g.Uint64N(c.Seq), c.Seq-1, c.Seq-1, c.Seq+20_000)
		}
		b.Commands = append(b.Commands, c)
	}
	return b
}

func (g *generator) command() *pb.Command {
	c := new(pb.Command)
	queue, slot := g.slot()

	switch n := g.IntN(100); {
	case n < 40:
		c.Op = &pb.Command_Txn{Txn: g.txn()}
	case n < 47:
		name := g.name()
		c.Op = &pb.Command_Fire{Fire: &pb.Fire{Name: name, IfRevision: pick(g, 0, 0, 1, g.m.Event(name))}}
	case n < 55:
		open := &pb.OpenSession{Member: 1 + g.Uint64N(5), Client: pick(g, "", "", "x", "y"), TtlMs: pick[uint64](g, 1, 500, 500, 5000)}
		c.Op = &pb.Command_OpenSession{OpenSession: open}
	case n < 57:
		c.Op = &pb.Command_EndSession{EndSession: &pb.EndSession{Session: g.session()}}
	case n < 78:
		c.Op = &pb.Command_Enter{Enter: &pb.Enter{
			Queue:      queue,
			Session:    g.session(),
			Member:     g.name(),
			Data:       g.value(),
			Limit:      pick[uint64](g, 0, 1, 1, 1, 2),
			OnlyIfHeld: g.IntN(5) == 0,
			Precedence: g.Uint64N(3),
		}}
	case n < 84:
		c.Op = &pb.Command_Leave{Leave: &pb.Leave{
			Queue:   queue,
			Session: pick(g, 0, slot.Session, slot.Session, g.session()),
			Member:  pick(g, "", slot.Member, slot.Member, "a"),
			Token:   pick(g, 0, slot.Token),
		}}
	case n < 89:
		c.Op = &pb.Command_UpdateSlot{UpdateSlot: &pb.UpdateSlot{Queue: queue, Token: slot.Token, Data: g.value()}}
	case n < 94:
		c.Op = &pb.Command_Revoke{Revoke: &pb.Revoke{Queue: queue, Token: slot.Token}}
	case n < 96:
		c.Op = &pb.Command_Admit{Admit: &pb.Admit{Member: 3 + g.Uint64N(3), Directory: g.name()}}
	case n < 97 || g.seed%3 == 0: // a third of the logs keeps the default limits
		c.Op = &pb.Command_RaiseFeature{RaiseFeature: &pb.RaiseFeature{Level: 1}}
	default:
		c.Op = &pb.Command_SetLimits{SetLimits: &pb.SetLimits{Limits: g.limits()}}
	}
	return c
}

func (g *generator) limits() *pb.Limits {
	if g.rarely() {
		return nil
	}
	return &pb.Limits{
		KeyBytes:   pick[uint64](g, 0, 64, 64, 1),
		ValueBytes: pick[uint64](g, 0, 1024),
		StateBytes: pick[uint64](g, 0, 2000, 4000),
		TxnOps:     pick[uint64](g, 0, 0, 2),
		QueueSlots: pick[uint64](g, 0, 3),
		Sessions:   pick[uint64](g, 0, 3),
		Events:     pick[uint64](g, 0, 3),
	}
}

func (g *generator) txn() *pb.Txn {
	t := new(pb.Txn)
	for range pick(g, 0, 0, 1, 2) {
		t.Conditions = append(t.Conditions, g.condition())
	}
	for range 1 + g.IntN(3) {
		t.Then = append(t.Then, g.op())
	}
	for range g.IntN(2) {
		t.Otherwise = append(t.Otherwise, g.op())
	}
	return t
}

func (g *generator) condition() *pb.Condition {
	key := g.name()
	item, _ := g.m.Get(key)
	queue, slot := g.slot()

	return pick(g,
		&pb.Condition{Test: &pb.Condition_KeyAt{KeyAt: &pb.KeyAt{Key: key, Revision: pick(g, 0, 1, item.Revision), Exists: g.IntN(3) == 0}}},
		&pb.Condition{Test: &pb.Condition_ValueIs{ValueIs: &pb.ValueIs{Key: key, Value: pick(g, nil, item.Value)}}},
		&pb.Condition{Test: &pb.Condition_Held{Held: &pb.Held{Queue: queue, Token: slot.Token, First: g.Uint64N(4)}}},
	)
}

func (g *generator) op() *pb.Op {
	switch n := g.IntN(20); {
	case n < 13:
		put := &pb.Put{Key: g.name(), Value: g.value(), TtlMs: pick[uint64](g, 0, 0, 150, 3000), Session: pick(g, 0, 0, g.session())}
		return &pb.Op{Do: &pb.Op_Put{Put: put}}
	case n < 16:
		return &pb.Op{Do: &pb.Op_Delete{Delete: &pb.Delete{Key: g.name()}}}
	case n < 17:
		return &pb.Op{Do: &pb.Op_DeletePrefix{DeletePrefix: &pb.DeletePrefix{Prefix: g.name()}}}
	}
	return &pb.Op{Do: &pb.Op_Get{Get: &pb.Get{Key: g.name()}}}
}

func (g *generator) name() string {
	if g.IntN(40) == 0 {
		return pick(g, "", strings.Repeat("n", 1025))
	}
	return pick(g, names...)
}

func (g *generator) value() []byte {
	return bytes.Repeat([]byte(pick(g, "v", "w")), pick(g, 0, 1, 2, 3, 30, 30, 200, 200, 1100))
}

// session returns an open session, most of the time.
func (g *generator) session() uint64 {
	open := slices.Collect(g.m.Sessions())
	if len(open) == 0 || g.rarely() {
		return g.Uint64N(10)
	}
	return pick(g, open...).ID
}

// slot returns a queue and, most of the time, a slot in it.
func (g *generator) slot() (*pb.QueueName, *state.Slot) {
	name := &pb.QueueName{Kind: pick(g, pb.QueueName_LOCK, pb.QueueName_GROUP), Name: pick(g, names[:2]...)}
	q, _ := g.m.Queue(name.Kind, name.Name)
	if len(q.Slots) == 0 || g.rarely() {
		return name, &state.Slot{Token: g.Uint64N(10)}
	}
	return name, pick(g, q.Slots...)
}
