package consensus

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/feed"
	"github.com/kith-go/kith/internal/raft/consensus/store"
	"github.com/kith-go/kith/internal/raft/snapshot"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// A snapshot has a connection of its own. The leader sends a frame with the size of the file and
// raft's message, then the file in chunks. The member restores the state, installs it, and answers
// with a frame that contains an error or nothing.

const (
	chunkBytes = 256 << 10
	// chunkTimeout limits how long each chunk may take.
	chunkTimeout = 30 * time.Second
)

// transfers moves snapshots between a member's store and its connections. Each transfer has a
// goroutine, outside the Raft loop.
type transfers struct {
	ctx     context.Context
	cluster string // its ID
	id      uint64
	log     *slog.Logger
	dial    func(context.Context, *statepb.Member, string, link.Purpose) (net.Conn, link.Identity, error)
	store   *store.Store
	limits  *messageLimits
	problem *store.Problem
	member  transfersHost

	receiving chan struct{} // a mutex: contains a token while no snapshot is received
	turns     feed.Turns
}

// transfersHost is the part of a member that transfers uses.
type transfersHost interface {
	currentKeys() state.FrozenKeys
	checkSnapshot(msg *pb.Message, received *state.Machine) error
	offerSnapshot(msg *pb.Message, received *state.Machine) error
}

func newTransfers(m *member) transfers {
	t := transfers{
		ctx:       m.ctx,
		cluster:   m.cfg.Cluster.GetId(),
		id:        m.id,
		log:       m.log,
		dial:      m.cfg.Dial,
		store:     m.store,
		limits:    &m.limits,
		problem:   &m.snapshotProblem,
		member:    m,
		receiving: make(chan struct{}, 1),
		turns:     feed.NewTurns(),
	}
	t.receiving <- struct{}{}
	return t
}

// transfer is a snapshot that is being sent to a member.
type transfer struct {
	index       uint64
	copied      *state.Snapshot // what is sent, nil for a file
	sent, total atomic.Int64
	// connectedAt is the address of the member's Raft connection, "" if there is none.
	connectedAt string
	// unreachable is set if the transfer has failed before the file was read.
	unreachable bool
	turn        *feed.Turn
	// cancel ends the transfer when the member has restarted. It is needed because a host that
	// loses power does not reset its connections.
	cancel context.CancelFunc
}

// sendSnapshot sends a snapshot to a member that lacks entries which the log does not have
// any more.
func (m *member) sendSnapshot(msg *pb.Message) {
	to := m.peer(msg.GetTo())
	if to == nil || m.store.InMemory() || to.transfer != nil {
		return
	}

	of := msg.GetSnapshot().GetMetadata()
	ctx, cancel := context.WithCancel(m.ctx)
	t := &transfer{index: of.GetIndex(), cancel: cancel}
	if !m.canSendFile() || t.index != m.snapshots.index {
		t.copied = m.copyState()
		t.index, msg.Snapshot = m.applied, newSnapshot(m.applied, t.copied.Term(), confState(t.copied.Cluster()))
	}
	m.addLeaderTime(msg)
	if to.contact.Connected {
		t.connectedAt = to.contact.Addr
	}
	to.transfer = t
	term, failures, waits := msg.GetTerm(), to.snapshotFailures, m.isPaced(to.GetRaftId())
	m.wg.Go(func() {
		defer cancel()
		err := m.transfers.transferSnapshot(ctx, to, t, msg, waits)
		failed := err != nil && m.knownTerm.Load() == term // ignore failures that an election caused
		if failed {
			m.log.Warn("cannot send a snapshot", "to", to.GetName(), "error", err)
			m.replaceIfDamaged(msg.GetSnapshot().GetMetadata(), t)
			wakeup.Sleep(m.ctx, time.Second<<min(failures, 5)) // raft asks for it again at once
		}
		m.inbox.do(func() {
			to.transfer = nil
			if to.snapshotFailures++; !failed {
				to.snapshotFailures = 0
			}
			if err != nil {
				m.node.ReportSnapshot(to.GetRaftId(), raft.SnapshotFailure)
				return
			}
			to.snapshotIndex = t.index
			m.node.ReportSnapshot(to.GetRaftId(), raft.SnapshotFinish)
		})
	})
}

// replaceIfDamaged reads a snapshot whose transfer has failed. If the file is damaged or missing,
// the state in memory is written again: the member needs a valid snapshot, and so does this node's
// next start.
func (m *member) replaceIfDamaged(of *pb.SnapshotMetadata, t *transfer) {
	if t.unreachable || t.copied != nil || m.ctx.Err() != nil {
		return
	}

	file, err := m.store.Snapshots().Open(snapshot.Meta{Index: of.GetIndex(), Term: of.GetTerm()})
	if err == nil {
		_, err = io.Copy(io.Discard, file)
		file.Close()
	}
	if err == nil || disk.IsTemporary(err) {
		return
	}

	m.inbox.do(func() {
		// Nothing is needed if there is a newer snapshot.
		if m.snapshots.index == of.GetIndex() && !m.snapshots.writing {
			m.log.Error("the newest snapshot cannot be read, writing another one; check the disk", "error", err)
			m.recordDisk("it cannot read its newest snapshot, and writes another one", err)
			m.snapshots.wanted = true
		}
	})
}

// dialForSnapshot connects to a member. If that fails, it tries the address of the Raft connection:
// a member that has moved corrects its entry in the peers list only after it has caught up.
func (s *transfers) dialForSnapshot(ctx context.Context, to *peer, t *transfer) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, chunkTimeout)
	defer cancel()

	conn, _, err := s.dial(ctx, to.Member, "", link.Snapshot)
	if err != nil && t.connectedAt != "" {
		conn, _, err = s.dial(ctx, to.Member, t.connectedAt, link.Snapshot)
	}
	return conn, err
}

// open returns the file of a transfer, and its length.
func (s *transfers) open(t *transfer, term uint64) (io.ReadCloser, int64, error) {
	meta := snapshot.Meta{Index: t.index, Term: term}
	if t.copied != nil {
		return snapshot.Stream(meta, t.copied)
	}
	return s.store.Snapshots().Raw(meta)
}

// transferSnapshot sends a snapshot to a member. If waits is set, it waits for a turn after it has
// opened the file, because a newer snapshot may replace that file during the wait.
func (s *transfers) transferSnapshot(ctx context.Context, to *peer, t *transfer, msg *pb.Message, waits bool) error {
	file, size, err := s.open(t, msg.GetSnapshot().GetMetadata().GetTerm())
	if err != nil {
		return err
	}
	defer file.Close()
	if waits {
		if t.turn, err = s.turns.Await(ctx, nil); err != nil {
			return err
		}
		defer t.turn.End()
	}

	conn, err := s.dialForSnapshot(ctx, to, t)
	if err != nil {
		t.unreachable = true
		return err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	began := time.Now()
	s.log.Info("sending a snapshot", "to", to.GetName(), "index", t.index, "bytes", size)
	t.total.Store(size)
	if err := s.sendChunks(conn, t, msg, file); err != nil {
		return err
	}
	s.log.Info("sent a snapshot", "to", to.GetName(), "index", t.index, "bytes", size, "took", time.Since(began))
	return nil
}

func (s *transfers) sendChunks(conn net.Conn, t *transfer, msg *pb.Message, file io.Reader) error {
	route := link.Route{Tag: link.TagOf(s.cluster), From: s.id, To: msg.GetTo()}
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
		t.turn.Progress(len(chunk))
	}
	if err != nil {
		return err
	}

	// The member restores the state before it answers.
	conn.SetDeadline(time.Now().Add(10 * chunkTimeout))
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
