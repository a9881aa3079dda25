package consensus

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/snapshot"
	"github.com/kith-go/kith/internal/raft/state"
)

// receiveSnapshot receives and restores a snapshot of the leader before it passes the snapshot to
// raft.
func (s *transfers) receiveSnapshot(conn net.Conn, hello link.Hello) {
	err := errors.New("this node keeps no snapshots")
	if !s.store.InMemory() {
		select {
		case <-s.receiving:
			err = s.tryReceiveSnapshot(conn, hello)
			s.receiving <- struct{}{}
		default:
			err = errors.New("another snapshot is being received")
		}
	}

	if s.ctx.Err() != nil {
		return
	}
	var result []byte
	if err != nil {
		s.log.Warn("cannot receive a snapshot", "from", hello.Name, "error", err)
		result = []byte(err.Error())
	}

	conn.SetDeadline(time.Now().Add(chunkTimeout))
	// Without an answer the leader tries again.
	_, _ = conn.Write(link.AppendFrame(nil, hello.Route().Back(), link.KindInstalled, result))
}

func (s *transfers) tryReceiveSnapshot(conn net.Conn, hello link.Hello) error {
	frames := link.NewFrameReader(conn, hello.Route())
	conn.SetDeadline(time.Now().Add(chunkTimeout))
	kind, body, err := frames.Read()
	if err != nil {
		return err
	}

	if kind != link.KindSnapshot || len(body) < 8 {
		return fmt.Errorf("%w: no snapshot", errMessage)
	}
	msg, err := decodeMessage(body[8:])
	if err == nil {
		err = s.limits.get().check(msg, s.id)
	}
	if err != nil {
		return err
	}

	of, size := msg.GetSnapshot().GetMetadata(), int64(binary.BigEndian.Uint64(body))
	if msg.GetFrom() != hello.RaftID || msg.GetTo() != s.id || msg.GetType() != pb.MsgSnap || size < 0 {
		return fmt.Errorf("%w: the snapshot is not for this node", errMessage) // S2
	}
	meta := snapshot.Meta{Index: of.GetIndex(), Term: of.GetTerm(), Size: size}
	machine, err := s.receiveChunks(conn, frames, msg, meta)
	if disk.IsTemporary(err) { // the leader tries again
		s.problem.Set("cannot write a snapshot from %s: %v", hello.Name, err)
	}
	if err != nil {
		return err
	}

	s.problem.Clear()
	return s.member.offerSnapshot(msg, machine)
}

// checkSnapshot returns an error if a received snapshot must not be stored. It blocks.
func (m *member) checkSnapshot(msg *pb.Message, received *state.Machine) error {
	if !sameConfState(msg.GetSnapshot().GetMetadata().GetConfState(), confState(received.Cluster())) {
		return fmt.Errorf("%w: the snapshot has another configuration than raft's message", errMessage)
	}
	return m.compare(received, func(what string) {
		m.inbox.do(func() { m.diverge(msg.GetFrom(), what) })
	})
}

// offerSnapshot passes a stored snapshot to raft, and waits for the Raft loop.
func (m *member) offerSnapshot(msg *pb.Message, received *state.Machine) error {
	done := make(chan error, 1)
	m.inbox.do(func() {
		m.snapshots.received = received
		if inConfState(msg.GetSnapshot().GetMetadata().GetConfState(), m.id) {
			m.step(msg)
			done <- nil
		} else {
			done <- m.beginWith(msg.GetSnapshot())
		}
	})
	select {
	case err := <-done:
		return err
	case <-m.ctx.Done():
		return context.Cause(m.ctx)
	}
}

// beginWith installs a snapshot that was written before this node joined. A running Raft node would
// ignore that snapshot, so beginWith restarts Raft from it.
func (m *member) beginWith(s *pb.Snapshot) error {
	if s.GetMetadata().GetIndex() <= m.store.LastIndex() {
		return errors.New("this node's log is newer than the snapshot")
	}

	err := m.installSnapshot(s)
	if err == nil {
		m.unapplied = nil
		err = m.startRaft()
	}
	if err != nil {
		m.fail(err)
	}
	m.limits.update(m.term, m.lead, m.store.LastIndex(), raft.Ready{})
	return err
}

// receiveChunks receives a snapshot, and restores the state while the data arrives. The file joins
// the stored snapshots only after a successful restore, because the next start relies on them.
func (s *transfers) receiveChunks(conn net.Conn, frames *link.FrameReader, msg *pb.Message, meta snapshot.Meta) (*state.Machine, error) {
	w, err := s.store.Snapshots().Receive(meta)
	if err != nil {
		return nil, err
	}

	var machine *state.Machine
	restored := make(chan error, 1)
	go func() {
		var err error
		machine, err = s.store.ReadSnapshot(w.Content(), meta, s.member.currentKeys())
		restored <- err
	}()
	err = s.receiveFile(conn, frames, msg, w, meta.Size)
	if err != nil {
		w.Abort()
	}
	if err = cmp.Or(err, <-restored); err == nil {
		err = s.member.checkSnapshot(msg, machine)
	}
	if err == nil {
		err = s.awaitTerm(msg.GetTerm())
	}
	if err != nil {
		w.Abort()
		return nil, err
	}
	return machine, w.Commit()
}

// awaitTerm blocks until the term of a snapshot's sender is on disk. The sender's heartbeats
// deliver that term. The snapshot must not reach the disk first. Otherwise, after a power loss,
// this node would accept an earlier leader, which can have different entries at committed indexes
// (S4).
func (s *transfers) awaitTerm(term uint64) error {
	ctx, cancel := context.WithTimeout(s.ctx, chunkTimeout)
	defer cancel()

	for s.store.SyncedTerm() < term {
		if !wakeup.Sleep(ctx, timeouts.Tick) {
			return fmt.Errorf("term %d is not on this node's disk yet", term)
		}
	}
	return nil
}

// receiveFile writes the chunks of a snapshot to w.
func (s *transfers) receiveFile(conn net.Conn, frames *link.FrameReader, msg *pb.Message, w io.Writer, size int64) error {
	buf := make([]byte, min(size, chunkBytes))
	for left := size; left > 0; {
		if s.isOutdated(msg) { // the next leader's snapshot would wait for it
			return errors.New("the term of its sender has ended")
		}

		conn.SetDeadline(time.Now().Add(chunkTimeout))
		kind, chunk, err := frames.ReadInto(buf)
		if err == nil && kind != link.KindSnapshot {
			err = fmt.Errorf("a frame of kind %d in a snapshot", kind)
		}
		if err == nil {
			_, err = w.Write(chunk)
		}
		if err != nil {
			return err
		}
		left -= int64(len(chunk))
	}
	return nil
}

// isOutdated reports whether offerSnapshot would pass a snapshot to raft, and raft would ignore it.
func (s *transfers) isOutdated(msg *pb.Message) bool {
	return msg.GetTerm() < s.store.SyncedTerm() && inConfState(msg.GetSnapshot().GetMetadata().GetConfState(), s.id)
}
