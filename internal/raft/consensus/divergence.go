package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/raft/state"
)

// A voter whose disk is restored from an earlier copy forgets votes and acknowledgements. With
// another voter it can then elect a leader that lacks committed entries, even a second leader for
// the same term. Raft assumes that this never happens: it does not look at committed entries again,
// and treats entries with the same index and term as identical. So followers compare (S3):
//
//   - the terms and the data of a leader's entries with their own;
//   - the entry that precedes an append, and that of a read index, by a fingerprint in a field that
//     raft ignores;
//   - a read index with what they had applied when they asked for it;
//   - a snapshot with their own state, before they install it.
//
// Observers do the same (observer_divergence.go). A follower that finds a contradiction may have
// the only copy of acknowledged writes. It halts, and keeps its state.
//
// These cases are not detected:
//
//   - A node that starts with an older copy of its directory finds that out only if the other
//     members have a leader at that time, and the node was not the only voter.
//   - If two nodes use copies of one directory, the later one reports that only once they reach
//     each other.
//   - A snapshot from a forked leader can replace a follower's state unnoticed, if the follower's
//     keys and the history of changes have both changed since the fork.
//   - An observer that restarts has nothing to compare, and follows the current leader.

// fingerprintBytes is how much of an entry is hashed. An entry begins with the agreed time, and the
// proposer and number of its first command.
const fingerprintBytes = 256

// fingerprint identifies the data of an entry. It is never 0.
func fingerprint(data []byte) uint64 {
	return uint64(len(data)+1)<<32 | uint64(crc32.ChecksumIEEE(data[:min(len(data), fingerprintBytes)]))
}

// addFingerprint describes the entry at the index of an append or of a read index.
func (m *member) addFingerprint(msg *pb.Message) {
	isAppend := msg.GetType() == pb.MsgApp
	if !isAppend && msg.GetType() != pb.MsgReadIndexResp {
		return
	}
	if e := m.store.Entry(msg.GetIndex()); e != nil && (!isAppend || e.GetTerm() == msg.GetLogTerm()) {
		msg.LogTerm, msg.Vote = e.Term, new(fingerprint(e.GetData()))
	}
}

// contradicts returns the index at which a message of the leader contradicts this node's log, 0 if
// it does not.
func (m *member) contradicts(msg *pb.Message) uint64 {
	if msg.GetType() != pb.MsgApp && msg.GetType() != pb.MsgReadIndexResp || msg.GetTerm() < m.term || msg.GetLogTerm() == 0 {
		return 0
	}

	sameFingerprint := func(own []byte) bool { return msg.GetVote() == 0 || msg.GetVote() == fingerprint(own) }
	if !m.isConsistent(msg.GetIndex(), msg.GetLogTerm(), sameFingerprint) {
		return msg.GetIndex()
	}
	if msg.GetType() != pb.MsgApp {
		return 0
	}

	for _, e := range msg.GetEntries() {
		if !m.isConsistent(e.GetIndex(), e.GetTerm(), func(own []byte) bool { return bytes.Equal(own, e.GetData()) }) {
			return e.GetIndex()
		}
	}
	return 0
}

// isConsistent reports whether a correct leader can have an entry of this term at this index.
// sameData compares that entry with this node's.
func (m *member) isConsistent(index, term uint64, sameData func(own []byte) bool) bool {
	if index > m.store.LastIndex() {
		return true
	}
	if own := m.store.Entry(index); own != nil {
		if own.GetTerm() == term {
			return sameData(own.GetData())
		}
		return index > m.store.Hard().Commit
	}

	// The entry is committed and discarded. Only the term of the last such entry is known.
	first := m.store.FirstIndex()
	last, _ := m.store.Log().Term(first - 1)
	return term == last || term < last && index < first-1
}

// checkDiscarded begins a read if an append contains entries that this node has discarded. These
// entries cannot be compared, but the read index shows whether the leader lacks committed entries.
func (m *member) checkDiscarded(msg *pb.Message) {
	if msg.GetType() != pb.MsgApp {
		return
	}
	if msg.GetIndex()+1 < m.store.FirstIndex() {
		m.reads.ensureRound()
	}
}

// errDiverged means that the leader contradicts what this node has.
var errDiverged = errors.New("its state has diverged from that of the leader")

// diverge halts the replica, and records the contradiction in the state directory. The record is
// needed because the leader may send a snapshot after a restart, and the snapshot would hide the
// contradiction.
func (m *member) diverge(leader uint64, what string) {
	what = fmt.Sprintf("%s: %s", m.name(leader), what)
	m.failAfter(func() { m.store.MarkDiverged(what) }, m.diverged(what))
}

func (m *member) diverged(what string) error {
	return &HaltError{fmt.Errorf("%w (%s), most likely because the disk of a voter was rolled back to an earlier copy; "+
		"this node may have acknowledged writes that the others lack: to continue with its state, stop all nodes and run "+
		"`kith recover --dir %[3]s`; to continue with theirs, stop this node, move %[3]s away, and start it",
		errDiverged, what, m.cfg.Dir)}
}

// compare calls diverge, and returns an error, if the state in a snapshot from the leader
// contradicts this node's. It blocks while it reads all keys.
func (c *core) compare(received *state.Machine, diverge func(what string)) error {
	own, err := c.Snapshot(c.ctx)
	if err != nil || own.Index() > received.Index() {
		return err
	}

	contradiction := received.Contradiction(own)
	if contradiction != nil {
		diverge("in its snapshot, " + contradiction.Error())
	}
	return contradiction
}
