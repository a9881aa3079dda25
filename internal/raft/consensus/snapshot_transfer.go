package consensus

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/storage/disk"
	"github.com/kith-go/kith/internal/storage/snapshot"
	"github.com/kith-go/kith/internal/wakeup"
)

// A snapshot has a connection of its own. The leader sends a frame with the size of the file and raft's message, then the file in
// chunks. The member restores the state, installs it, and answers with a frame that contains an error or nothing.

const (
	chunkBytes = 256 << 10
	// chunkTimeout limits how long each chunk may take.
	chunkTimeout = 30 * time.Second
)

// transfer is a snapshot that is being sent to a member.
type transfer struct {
	index       uint64
	sent, total atomic.Int64
	// connectedAt is the address of the member's Raft connection, "" if there is none.
	connectedAt string
	// unreachable is set if the transfer has failed before the file was read.
	unreachable bool
	turn        *turn
}

// sendSnapshot sends the newest snapshot to a member that lacks entries which the log does not have any more.
func (r *Replica) sendSnapshot(msg *pb.Message) {
	to := r.member(msg.GetTo())
	if to == nil || r.snaps == nil || to.transfer != nil {
		return
	}
	index := msg.GetSnapshot().GetMetadata().GetIndex()
	// A member of a former release has ignored this snapshot, because it was written before the member joined.
	if !inConfState(msg.GetSnapshot().GetMetadata().GetConfState(), msg.GetTo()) && to.snapshotIndex == index {
		r.snapshots.wanted = !r.snapshots.writing
		r.inbox.do(func() { r.node.ReportSnapshot(to.GetRaftId(), raft.SnapshotFailure) })
		return
	}
	t := &transfer{index: index}
	if to.contact.connected {
		t.connectedAt = to.contact.addr
	}
	to.transfer = t
	failures, waits := to.snapshotFailures, to.paced.Load()
	r.wg.Go(func() {
		err := r.transferSnapshot(to, t, msg, waits)
		if err != nil {
			r.log.Warn("cannot send a snapshot", "to", to.GetName(), "error", err)
			r.replaceIfDamaged(msg.GetSnapshot().GetMetadata(), t)
			wakeup.Sleep(r.ctx, time.Second<<min(failures, 5)) // raft asks for it again at once
		}
		r.inbox.do(func() {
			to.transfer = nil
			if err != nil {
				to.snapshotFailures++
				r.node.ReportSnapshot(to.GetRaftId(), raft.SnapshotFailure)
				return
			}
			to.snapshotFailures = 0
			to.snapshotIndex = t.index
			r.node.ReportSnapshot(to.GetRaftId(), raft.SnapshotFinish)
		})
	})
}

// replaceIfDamaged reads a snapshot whose transfer has failed. If the file is damaged or missing,
// the state in memory is written again: the member needs that, and so does this node's next start.
func (r *Replica) replaceIfDamaged(of *pb.SnapshotMetadata, t *transfer) {
	if t.unreachable || r.ctx.Err() != nil {
		return
	}

	file, err := r.snaps.Open(snapshot.Meta{Index: of.GetIndex(), Term: of.GetTerm()})
	if err == nil {
		_, err = io.Copy(io.Discard, file)
		file.Close()
	}
	if err == nil || disk.IsTemporary(err) {
		return
	}

	r.inbox.do(func() {
		if r.snapshots.index == of.GetIndex() && !r.snapshots.writing { // else there is a newer one
			r.log.Error("the newest snapshot cannot be read, writing another one; check the disk", "error", err)
			r.recordDisk("it cannot read its newest snapshot, and writes another one", err)
			r.snapshots.wanted = true
		}
	})
}

// dialForSnapshot connects to a member. If that fails, it tries the address of the Raft connection: a
// member that has moved corrects its entry in the peers list only after it has caught up.
func (r *Replica) dialForSnapshot(to *member, t *transfer) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(r.ctx, chunkTimeout)
	defer cancel()

	conn, _, err := r.cfg.Dial(ctx, to.Member, "", link.Snapshot)
	if err != nil && t.connectedAt != "" {
		conn, _, err = r.cfg.Dial(ctx, to.Member, t.connectedAt, link.Snapshot)
	}
	return conn, err
}

// transferSnapshot sends a snapshot to a member. If waits is set, it waits for a turn after it has
// opened the file, because a newer snapshot may replace that file during the wait.
func (r *Replica) transferSnapshot(to *member, t *transfer, msg *pb.Message, waits bool) error {
	file, size, err := r.snaps.Raw(snapshot.Meta{Index: t.index, Term: msg.GetSnapshot().GetMetadata().GetTerm()})
	if err != nil {
		return err
	}
	defer file.Close()
	if waits {
		if t.turn, err = r.awaitTurn(r.ctx, nil); err != nil {
			return err
		}
		defer t.turn.end()
	}
	conn, err := r.dialForSnapshot(to, t)
	if err != nil {
		t.unreachable = true
		return err
	}
	defer conn.Close()
	stop := context.AfterFunc(r.ctx, func() { conn.Close() })
	defer stop()
	began := time.Now()
	r.log.Info("sending a snapshot", "to", to.GetName(), "index", t.index, "bytes", size)
	t.total.Store(size)
	if err := r.sendChunks(conn, t, msg, file); err != nil {
		return err
	}
	r.log.Info("sent a snapshot", "to", to.GetName(), "index", t.index, "bytes", size, "took", time.Since(began))
	return nil
}

func (r *Replica) sendChunks(conn net.Conn, t *transfer, msg *pb.Message, file io.Reader) error {
	route := r.route(msg.GetTo())
	var frame []byte
	send := func(body []byte) error {
		conn.SetDeadline(time.Now().Add(chunkTimeout))
		frame = link.AppendFrame(frame[:0], route, link.KindSnapshot, body)
		_, err := conn.Write(frame)
		return err
	}
	err := send(snapshotHeader(t.total.Load(), msg))
	chunk := make([]byte, chunkBytes)
	for left := t.total.Load(); err == nil && left > 0; left -= int64(len(chunk)) {
		chunk = chunk[:min(left, chunkBytes)]
		if _, err = io.ReadFull(file, chunk); err == nil {
			err = send(chunk)
		}
		t.sent.Add(int64(len(chunk)))
		t.turn.progress()
	}
	if err != nil {
		return err
	}
	conn.SetDeadline(time.Now().Add(10 * chunkTimeout)) // the member restores the state before it answers
	return readSnapshotResult(link.NewFrameReader(conn, route.Back()))
}

// snapshotHeader returns the body of the first frame.
func snapshotHeader(size int64, msg *pb.Message) []byte {
	return append(binary.BigEndian.AppendUint64(nil, uint64(size)), encodeMessage(msg)...)
}

func readSnapshotResult(frames *link.FrameReader) error {
	kind, text, err := frames.Read()
	switch {
	case err != nil:
		return err
	case kind != link.KindInstalled:
		return fmt.Errorf("the member answers with a frame of kind %d", kind)
	case len(text) > 0:
		return fmt.Errorf("the member answers: %.256q", text)
	}
	return nil
}

// receiveSnapshot receives and restores a snapshot of the leader before raft hears of it.
func (r *Replica) receiveSnapshot(conn net.Conn, hello link.Hello) {
	err := errors.New("this node keeps no snapshots")
	if r.snaps != nil {
		select {
		case <-r.receiving:
			err = r.tryReceiveSnapshot(conn, hello)
			r.receiving <- struct{}{}
		default:
			err = errors.New("another snapshot is being received")
		}
	}
	if r.ctx.Err() != nil {
		return
	}
	var result []byte
	if err != nil {
		r.log.Warn("cannot receive a snapshot", "from", hello.Name, "error", err)
		result = []byte(err.Error())
	}
	conn.SetDeadline(time.Now().Add(chunkTimeout))
	_, _ = conn.Write(link.AppendFrame(nil, hello.Route().Back(), link.KindInstalled, result)) // without an answer the leader tries again
}

func (r *Replica) tryReceiveSnapshot(conn net.Conn, hello link.Hello) error {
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
		err = r.limits.get().check(msg, r.id)
	}
	if err != nil {
		return err
	}
	of, size := msg.GetSnapshot().GetMetadata(), int64(binary.BigEndian.Uint64(body))
	if msg.GetFrom() != hello.RaftID || msg.GetTo() != r.id || msg.GetType() != pb.MsgSnap || size < 0 {
		return fmt.Errorf("%w: the snapshot is not for this node", errMessage) // S2
	}
	machine, err := r.receiveChunks(conn, frames, hello.RaftID, snapshot.Meta{Index: of.GetIndex(), Term: of.GetTerm(), Size: size})
	if disk.IsTemporary(err) { // the leader tries again
		r.snapshotProblem.set("cannot write a snapshot from %s: %v", hello.Name, err)
	}
	if err != nil {
		return err
	}
	if !sameConfState(of.GetConfState(), confState(machine.Cluster())) {
		return fmt.Errorf("%w: the snapshot has another configuration than raft's message", errMessage)
	}
	r.snapshotProblem.clear()
	done := make(chan error, 1)
	r.inbox.do(func() {
		r.snapshots.received = machine
		if inConfState(of.GetConfState(), r.id) {
			r.step(msg)
			done <- nil
		} else {
			done <- r.beginWith(msg.GetSnapshot())
		}
	})
	select {
	case err := <-done:
		return err
	case <-r.ctx.Done():
		return context.Cause(r.ctx)
	}
}

// beginWith installs a snapshot that was written before this node joined. Raft would ignore it, so Raft starts again with it.
func (r *Replica) beginWith(s *pb.Snapshot) error {
	if s.GetMetadata().GetIndex() <= r.lastIndex() {
		return errors.New("this node's log is newer than the snapshot")
	}
	r.hard = &pb.HardState{Term: new(max(r.hard.GetTerm(), s.GetMetadata().GetTerm())), Vote: r.hard.Vote, Commit: s.GetMetadata().Index}
	err := r.installSnapshot(raft.Ready{Snapshot: s})
	if err == nil {
		_ = r.storage.SetHardState(r.hard) // never fails
		err = r.startRaft()
	}
	if err != nil {
		r.fail(err)
	}
	r.limits.update(r.term, r.lead, r.lastIndex(), raft.Ready{})
	return err
}

// receiveChunks receives a snapshot and restores it while it arrives. It is stored with the others only after that, because the next start relies on them.
func (r *Replica) receiveChunks(conn net.Conn, frames *link.FrameReader, from uint64, meta snapshot.Meta) (*state.Machine, error) {
	w, err := r.snaps.Receive(meta)
	if err != nil {
		return nil, err
	}
	var machine *state.Machine
	restored := make(chan error, 1)
	go func() {
		var err error
		machine, err = r.read(w.Content(), meta)
		restored <- err
	}()
	err = r.receiveFile(conn, frames, w, meta.Size)
	if err != nil {
		w.Abort()
	}
	if err = cmp.Or(err, <-restored); err == nil {
		err = r.compare(machine, from)
	}
	if err != nil {
		w.Abort()
		return nil, err
	}
	return machine, w.Commit()
}

// receiveFile writes the chunks of a snapshot to w.
func (r *Replica) receiveFile(conn net.Conn, frames *link.FrameReader, w io.Writer, size int64) error {
	for left := size; left > 0; {
		conn.SetDeadline(time.Now().Add(chunkTimeout))
		kind, chunk, err := frames.Read()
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
