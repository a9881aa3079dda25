package consensus

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/crash"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtest/memdisk"
)

// testLeader is member 1 of three, which leads them. The test plays the other two. It runs in
// virtual time.
type testLeader struct {
	*member
	t      *testing.T
	term   uint64
	rounds uint64 // of reads, before this term
	probes atomic.Int64
	dial   atomic.Pointer[error] // the result of probes
	// sentinel is how the test plays the latest sentinel. It belongs to the Raft loop.
	sentinel scriptedSentinel
}

func newTestLeader(t *testing.T) *testLeader {
	l := &testLeader{t: t}
	l.setDialError(errNoAnswer)
	l.member = startMemberWith(t, memdisk.New(), func(ctx context.Context, _ *statepb.Member, _ string, purpose link.Purpose) (net.Conn, link.Identity, error) {
		if purpose == link.Probe {
			l.probes.Add(1)
			return nil, link.Identity{}, *l.dial.Load()
		}
		<-ctx.Done() // the test reports connections itself
		return nil, link.Identity{}, ctx.Err()
	})
	inLoop(t, l.member, func() { l.detector = crash.NewDetector(scriptedHost{crashHost{l.member}, &l.sentinel}, false) })
	l.elect()
	return l
}

// scriptedSentinel has the functions that report on a sentinel.
type scriptedSentinel struct {
	dials  int
	opened func(link.Verdict)
	ended  func(fin bool)
}

// scriptedHost leaves sentinels to the test.
type scriptedHost struct {
	crashHost
	latest *scriptedSentinel
}

func (h scriptedHost) DialSentinel(_ uint64, _ string, _ uint64, opened func(link.Verdict), ended func(bool)) func() {
	*h.latest = scriptedSentinel{h.latest.dials + 1, opened, ended}
	return func() {}
}

func (l *testLeader) setDialError(err error) { l.dial.Store(&err) }

var errConnRefused = &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}

func (l *testLeader) receive(m *pb.Message) { inLoop(l.t, l.member, func() { l.step(m) }) }

// win makes it the leader of a new term.
func (l *testLeader) win() {
	inLoop(l.t, l.member, func() {
		l.term = l.node.BasicStatus().GetTerm() + 1
		l.rounds = l.reads.counter
		l.node.ForgetLeader()
		l.node.Campaign()
	})
	l.receive(message(pb.MsgPreVoteResp, 2, l.term))
	l.receive(message(pb.MsgVoteResp, 2, l.term))
}

// elect is win, and commits an entry.
func (l *testLeader) elect() {
	l.win()
	l.acknowledge()
	inLoop(l.t, l.member, func() {
		if l.lead != l.id || !l.isEstablishedLeader() {
			l.t.Errorf("leader %d, termCommitted %v", l.lead, l.isEstablishedLeader())
		}
	})
}

// depose makes member 3 the leader of the next term.
func (l *testLeader) depose() {
	l.term++
	l.receive(message(pb.MsgHeartbeat, 3, l.term))
}

// acknowledge makes member 2 acknowledge the whole log, until nothing is added to it.
func (l *testLeader) acknowledge() {
	for range 4 {
		var last uint64
		inLoop(l.t, l.member, func() { last = l.store.LastIndex() })
		m := message(pb.MsgAppResp, 2, l.term)
		m.Index = &last
		l.receive(m)
	}
}

// confirmRounds makes member 2 answer all rounds of reads of this term, and those that follow.
func (l *testLeader) confirmRounds() {
	for range 3 {
		m := message(pb.MsgHeartbeatResp, 2, l.term)
		inLoop(l.t, l.member, func() { m.Context = binary.LittleEndian.AppendUint64(nil, l.reads.counter-l.rounds) })
		l.receive(m)
		time.Sleep(timeouts.Tick * readRetryTicks)
	}
}

// commit proposes a batch of another member, and commits it.
func (l *testLeader) commit(b *statepb.Batch) {
	data, err := b.MarshalVT()
	if err != nil {
		l.t.Fatal(err)
	}
	l.inbox.put(nil, len(data), func(w *work) { w.batches = append(w.batches, data) })
	inLoop(l.t, l.member, func() {})
	l.acknowledge()
}

// openSession registers member 2 in the given incarnation, and opens its session.
func (l *testLeader) openSession(incarnation uint64) (id uint64) {
	l.commit(&statepb.Batch{Registration: &statepb.Registration{Member: 2, Incarnation: incarnation}})
	var proposer uint64
	inLoop(l.t, l.member, func() { proposer = l.machine.Index() })
	l.commit(&statepb.Batch{Proposer: proposer, Commands: []*statepb.Command{{Op: &statepb.Command_OpenSession{
		OpenSession: &statepb.OpenSession{Member: 2, TtlMs: 60_000},
	}}}})
	inLoop(l.t, l.member, func() {
		for s := range l.machine.SessionsOf(2) {
			id = s.ID
		}
	})
	if id == 0 {
		l.t.Fatal("no session")
	}
	return id
}

// connect reports a connection and a direct sentinel to member 2, in the given incarnation.
func (l *testLeader) connect(incarnation uint64) {
	l.connectWith(link.Identity{Incarnation: incarnation}, link.VerdictDirect)
}

// connectWith reports a connection to member 2, and the verdict on the sentinel if one is dialled.
func (l *testLeader) connectWith(other link.Identity, verdict link.Verdict) {
	inLoop(l.t, l.member, func() {
		before := l.sentinel.dials
		if l.connected(2, "10.0.0.2:7000", other); l.sentinel.dials > before {
			l.sentinel.opened(verdict)
		}
	})
}

// endSentinel reports the end of the latest sentinel, if one was dialled.
func (l *testLeader) endSentinel(fin bool) {
	inLoop(l.t, l.member, func() {
		if l.sentinel.ended != nil {
			l.sentinel.ended(fin)
		}
	})
	synctest.Wait()
}

// disconnect reports the end of that connection. Afterwards member 2 refuses connections.
func (l *testLeader) disconnect(err error) {
	l.setDialError(errConnRefused)
	inLoop(l.t, l.member, func() { l.disconnected(2, err) })
	synctest.Wait()
}

func (l *testLeader) crash() {
	l.endSentinel(true)
	l.disconnect(io.EOF)
}

// stayLeader lets time pass in which member 2 answers heartbeats.
func (l *testLeader) stayLeader(d time.Duration) {
	const interval = timeouts.ElectionTicks / 2 * timeouts.Tick
	for range d / interval {
		time.Sleep(interval)
		l.receive(message(pb.MsgHeartbeatResp, 2, l.term))
	}
}

// reportCrash reports that an incarnation of member 2 has crashed.
func (l *testLeader) reportCrash(voter, incarnation uint64) {
	inLoop(l.t, l.member, func() { l.leader.crashReported(voter, crash.Report{Member: 2, Incarnation: incarnation}) })
}
