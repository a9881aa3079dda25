package consensus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// member is another member and the connections to it. Only the connections may be used without raftMu.
type member struct {
	*statepb.Member
	// pipe carries what must not wait: heartbeats, votes, reads, renewals. bulk carries entries and proposals, which can
	// occupy a slow link for seconds.
	pipe, bulk *link.Pipe
	// bulkIncarnation is the one that bulk was connected to last, newest the highest that this node has heard of.
	bulkIncarnation, newest uint64
	heard                   uint64 // tick of its last message
	contact                 contact

	// feature is the feature level in its last handshake, 0 for release 0.3.0.
	feature uint64

	response   time.Duration // how long it takes to answer heartbeats
	measured   uint64        // tick of the last heartbeat that was timed
	unanswered unanswered

	removed bool          // from the cluster
	gone    chan struct{} // closed when it has left

	transfer      *transfer // of a snapshot, nil if there is none
	snapshotIndex uint64    // of the last snapshot that it has installed
	// snapshotFailures counts the attempts to send one since the last success.
	snapshotFailures int
}

// member returns another member, nil if this node has not heard of it. Those that have left the cluster remain, without
// connections.
func (r *Replica) member(id uint64) *member { return (*r.members.Load())[id] }

// IsRemoved reports whether the member with this Raft ID was removed from the cluster, as far as this node knows.
func (r *Replica) IsRemoved(id uint64) bool {
	c := r.cluster.Load()
	return id < c.GetNextMember() && !slices.Contains(c.GetConfiguration().GetOutgoing(), id) && // a joint change still needs its vote
		!slices.ContainsFunc(c.GetMembers(), func(m *statepb.Member) bool { return m.GetRaftId() == id })
}

// updateMembers connects to new members, and closes the connections to those that have left the cluster. If this node has, it
// stops.
func (r *Replica) updateMembers() {
	r.cluster.Store(r.machine.Cluster())
	r.cfg.Hub.notify([]state.Change{{Name: ClusterKey}}) // without a revision, which watches of keys would take for that of a key
	if r.IsRemoved(r.id) {
		r.cancel(outcome.ErrRemoved)
		return
	}
	for _, m := range r.machine.Cluster().GetMembers() {
		if id := m.GetRaftId(); id != r.id && r.member(id) == nil {
			r.addMember(m)
		}
	}
	for id, m := range *r.members.Load() {
		if !m.removed && r.IsRemoved(id) {
			m.removed = true
			close(m.gone)
			r.wg.Go(m.close)
		}
	}
}

func (r *Replica) addMember(mb *statepb.Member) {
	m := &member{Member: mb, gone: make(chan struct{})}
	id := mb.GetRaftId()
	m.pipe = r.newPipe(mb, func(addr string, other link.Identity) {
		m.feature = other.Feature
		r.connected(id, addr, other.Incarnation)
		r.sendStops(id)
	}, func(err error) { r.disconnected(id, err) })
	m.bulk = r.newPipe(mb, func(_ string, other link.Identity) {
		m.bulkIncarnation, m.unanswered = other.Incarnation, unanswered{}
		if id == r.lead {
			r.proposals.retry(r.tick)
		}
	}, func(error) { r.node.ReportUnreachable(id) })
	all := maps.Clone(*r.members.Load())
	all[id] = m
	r.members.Store(&all)
}

func (m *member) close() {
	m.pipe.Close()
	m.bulk.Close()
}

// maxStrangers is how many members a node accepts that its copy of the state does not have yet.
const maxStrangers = 64

// meet makes sure that this node knows the member that has connected. While this node catches up with the log, that
// can be one that was added later. It returns false if the member has left the cluster.
func (r *Replica) meet(hello link.Hello) bool {
	if r.IsRemoved(hello.RaftID) {
		return false
	}
	if r.member(hello.RaftID) != nil {
		return true
	}
	next, strangers := r.cluster.Load().GetNextMember(), 0
	for id := range *r.members.Load() {
		if id >= next {
			strangers++
		}
	}
	if strangers >= maxStrangers {
		return false
	}
	met := make(chan struct{})
	r.inbox.do(func() {
		defer close(met)
		if r.member(hello.RaftID) == nil {
			r.addMember(&statepb.Member{RaftId: hello.RaftID, Name: hello.Name})
		}
	})
	select {
	case <-met:
		return true
	case <-r.ctx.Done():
		return false
	}
}

// newPipe keeps a connection to a member. up and down run in the Raft loop.
func (r *Replica) newPipe(to *statepb.Member, up func(addr string, other link.Identity), down func(error)) *link.Pipe {
	var addr string // of the latest connection
	var other link.Identity
	return link.NewPipe(link.PipeConfig{
		Dial: func(ctx context.Context) (net.Conn, error) {
			conn, id, err := r.cfg.Dial(ctx, to, "", link.Raft)
			if err == nil {
				addr, other = conn.RemoteAddr().String(), id
			}
			return conn, err
		},
		Route: r.route(to.GetRaftId()),
		OnUp: func() {
			addr, other := addr, other
			r.inbox.do(func() { up(addr, other) })
		},
		OnDown: func(err error) { r.inbox.do(func() { down(err) }) },
		Log:    r.log,
	})
}

func (r *Replica) route(to uint64) link.Route {
	return link.Route{Tag: link.TagOf(r.cfg.Cluster.GetId()), From: r.id, To: to}
}

// send sends a frame to another member. It returns false if the frame was not queued.
func (r *Replica) send(to uint64, kind link.Kind, body []byte) bool {
	m := r.member(to)
	switch {
	case m == nil:
		return false
	case kind == link.KindPropose:
		return m.bulk.Send(kind, body)
	}
	return m.pipe.Send(kind, body)
}

// name returns the present name of a member, "" for raft.None.
func (r *Replica) name(id uint64) string {
	for _, m := range r.cluster.Load().GetMembers() {
		if m.GetRaftId() == id {
			return m.GetName()
		}
	}
	return ""
}

// Nudge dials a member now, without waiting for the next retry.
func (r *Replica) Nudge(raftID uint64) {
	if m := r.member(raftID); m != nil {
		m.pipe.Nudge()
		m.bulk.Nudge()
	}
}

// Serve receives what another member sends on an accepted connection with the purpose link.Raft or link.Snapshot, whose
// handshake was checked (S2). It blocks until the connection or the replica ends, and closes conn.
func (r *Replica) Serve(conn net.Conn, hello link.Hello) {
	defer conn.Close()
	stop := context.AfterFunc(r.ctx, func() { conn.Close() })
	defer stop()
	if !r.meet(hello) {
		return
	}
	if hello.Purpose == link.Snapshot {
		r.receiveSnapshot(conn, hello)
		return
	}
	done := make(chan struct{})
	if !r.spawn(func() { defer close(done); r.receive(conn, hello) }) {
		return
	}
	select {
	case <-done:
	case <-link.HungUp(conn): // the reader may be processing the inbox and wait for the disk
	case <-r.member(hello.RaftID).gone: // the member learns of its removal when it connects again
	}
}

// receive reads frames until the connection ends. An invalid one ends it (S2); those before it count.
func (r *Replica) receive(conn net.Conn, hello link.Hello) {
	from := hello.RaftID
	r.inbox.do(func() {
		r.Nudge(from)
		r.heardOf(from, hello.Incarnation)
	})
	frames := link.NewFrameReader(conn, hello.Route())
	for {
		kind, body, err := frames.Read()
		if err == nil {
			if err = r.accept(kind, body, from); err != nil {
				r.log.Warn("invalid frame from a member", "from", r.name(from), "error", err)
			}
		}
		switch {
		case err != nil:
			r.inbox.do(func() { r.connectionLost(from, err) })
			return
		case frames.More(): // at least a part of another frame
			r.inbox.wake()
		default:
			r.tryProcess()
		}
	}
}

func (r *Replica) accept(kind link.Kind, body []byte, from uint64) error {
	put := func(add func(*work)) { r.inbox.put(r.ctx.Done(), len(body), add) }
	switch kind {
	case link.KindRaft:
		return r.acceptMessage(body, from)
	case link.KindPropose:
		if len(body) > maxCommandBytes+maxBatchBytes {
			return fmt.Errorf("a batch of %d bytes", len(body))
		}
		if err := state.CheckBatch(body); err != nil {
			return err // in the log it would stop every node (S9)
		}
		put(func(w *work) { w.batches = append(w.batches, body) })
	case link.KindRenew:
		requests, err := decodeValues[renewal](body)
		if err != nil {
			return err
		}
		received := r.clock()
		put(func(w *work) { w.calls = append(w.calls, func() { r.renew(from, received, requests) }) })
	case link.KindRenewed:
		confirmed, err := decodeValues[renewal](body)
		r.renewals.confirm(confirmed)
		return err
	case link.KindTransfer:
		to, n := binary.Uvarint(body)
		if n <= 0 {
			return errors.New("invalid transfer of leadership")
		}
		put(func(w *work) {
			w.calls = append(w.calls, func() {
				if r.lead == r.id {
					r.transferLeadership(to)
				}
			})
		})
	case link.KindRole:
		questions, err := decodeValues[roleQuestion](body)
		if err != nil {
			return err
		}
		put(func(w *work) { w.calls = append(w.calls, func() { r.answerRole(from, questions) }) })
	case link.KindSettled:
		questions, err := decodeValues[roleQuestion](body)
		if err != nil {
			return err
		}
		put(func(w *work) { w.calls = append(w.calls, func() { r.roleAnswered(questions) }) })
	case link.KindStopped:
		stops, err := decodeValues[stop](body)
		if err != nil {
			return err
		}
		put(func(w *work) { w.calls = append(w.calls, func() { r.addStops(stops...) }) })
	case link.KindCrashed:
		reports, err := decodeValues[crashReport](body)
		if err != nil {
			return err
		}
		put(func(w *work) {
			for _, report := range reports {
				w.calls = append(w.calls, func() { r.crashReported(from, report) })
			}
		})
	}
	return nil // kinds of a later release, which it sends only where they are not needed
}

func (r *Replica) acceptMessage(body []byte, from uint64) error {
	m, err := decodeMessage(body)
	if err != nil {
		return err
	}
	if m.GetFrom() != from || m.GetTo() != r.id {
		return nil // raft ignores the receiver (S2)
	}
	if m.GetType() == pb.MsgSnap {
		return fmt.Errorf("%w: snapshots need a connection of their own", errMessage)
	}
	if err := r.limits.get().check(m, r.id); err != nil {
		if errors.Is(err, errLogLost) {
			r.inbox.do(func() { r.claimLost(err) })
		}
		return err
	}
	r.inbox.put(r.ctx.Done(), len(body), func(w *work) { w.messages = append(w.messages, m) })
	return nil
}
