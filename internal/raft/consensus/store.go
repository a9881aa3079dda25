package consensus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/storage/disk"
	"github.com/kith-go/kith/internal/storage/snapshot"
	"github.com/kith-go/kith/internal/storage/wal"
)

const (
	// A cluster begins with its initial state at this index and term, as if a snapshot had been
	// installed (S1).
	initialIndex = 1
	initialTerm  = 1

	// damagedFile is written when the disk has failed. While it exists the node stays out of
	// consensus (S3, S4).
	damagedFile = "damaged"
	// divergedFile is written when the leader contradicts this node's state, with the same effect
	// (S3).
	divergedFile = "diverged"
	// memberFile shows that the directory has had a log. It is written before other nodes hear of
	// anything in that log.
	memberFile = "member"

	logDir, snapshotDir = "log", "snapshots"
)

// store is a member's log, hard state and snapshots, on disk and in the form that Raft reads. It
// belongs to the Raft loop, but storage, snaps and the problems are safe for concurrent use.
type store struct {
	*core

	storage *raft.MemoryStorage // the tail of the log, which is also on disk
	wal     *wal.Log            // nil in memory
	snaps   *snapshot.Store     // nil in memory
	// logProblem and snapshotProblem say what this node lacks to write its log and its snapshots.
	logProblem, snapshotProblem diskProblem

	opened bool
	hard   *pb.HardState
	// hardUnsaved: the log on disk has an older hard state than hard.
	hardUnsaved bool
	snapshots   snapshots
	sizes       logSizes
}

func newStore(c *core) *store {
	// At the start, elections and calls are more urgent than a snapshot.
	return &store{core: c, snapshots: snapshots{notBefore: 2 * retryTicks}}
}

// StateFiles returns the names of what a replica creates in its directory.
func StateFiles() []string {
	return append([]string{logDir, snapshotDir, memberFile}, MarkerFiles()...)
}

// MarkerFiles returns the names of the files that keep a replica from starting.
func MarkerFiles() []string { return []string{damagedFile, divergedFile} }

func (s *store) firstIndex() uint64 {
	index, _ := s.storage.FirstIndex() // never fails
	return index
}

func (s *store) lastIndex() uint64 {
	index, _ := s.storage.LastIndex() // never fails
	return index
}

// checkUsable returns an error if an earlier run has found that this member must not take part any
// more.
func (s *store) checkUsable() error {
	if s.cfg.Dir == "" {
		return nil
	}

	text, err := s.readFile(divergedFile)
	if text != "" {
		return s.diverged(strings.TrimSpace(text))
	}
	if err == nil {
		text, err = s.readFile(damagedFile)
	}
	if text != "" {
		return fmt.Errorf("%w: its disk has failed before, see %s: %.200q",
			outcome.ErrStateLost, filepath.Join(s.cfg.Dir, damagedFile), text)
	}
	return err
}

// open restores the state machine and the log.
func (s *store) open() (err error) {
	if s.machine, err = state.Bootstrap(s.cfg.Cluster, initialIndex, initialTerm); err != nil {
		return fmt.Errorf("consensus: %w", err)
	}
	s.conf, s.applied = confState(s.machine.Cluster()), initialIndex
	if s.cfg.Dir == "" {
		if len(s.cfg.Cluster.GetMembers()) != 1 {
			return errors.New("consensus: a member of a larger cluster needs a state directory")
		}
		return s.setStorage(initialIndex, initialTerm, nil, wal.State{Term: initialTerm, Commit: initialIndex})
	}

	err = s.openSnapshots()
	if err == nil {
		err = s.openLog()
	}
	_, badLog := errors.AsType[*wal.DamageError](err)
	_, badSnapshot := errors.AsType[*snapshot.DamageError](err)
	_, badState := errors.AsType[*state.CorruptError](err)
	if badLog || badSnapshot || badState || errors.Is(err, wal.ErrFailed) {
		return fmt.Errorf("%w: %w", outcome.ErrStateLost, err)
	}
	return err
}

// setStorage gives raft the log: the entries after the one with the given index and term.
func (s *store) setStorage(index, term uint64, entries []wal.Entry, hard wal.State) error {
	s.hard = &pb.HardState{Term: &hard.Term, Vote: &hard.Vote, Commit: &hard.Commit}
	log := raftEntries(entries)
	s.sizes = newLogSizes(index)
	for _, e := range log[:s.applied-index] {
		s.sizes.add(entrySize(e))
	}

	s.storage = raft.NewMemoryStorage()
	err := errors.Join(
		s.storage.ApplySnapshot(newSnapshot(index, term, s.conf)),
		s.storage.SetHardState(s.hard),
		s.storage.Append(log),
	)
	if err == nil && s.snapshots.index > index {
		_, err = s.storage.CreateSnapshot(s.snapshots.index, nil, nil)
	}
	return err
}

func raftEntries(found []wal.Entry) []*pb.Entry {
	entries := make([]*pb.Entry, len(found))
	for i, e := range found {
		entries[i] = &pb.Entry{Type: new(pb.EntryType(e.Type)), Term: new(e.Term), Index: new(e.Index), Data: e.Data}
	}
	return entries
}

func (s *store) openSnapshots() (err error) {
	if s.snaps, err = snapshot.OpenStore(s.cfg.FS, filepath.Join(s.cfg.Dir, snapshotDir)); err != nil {
		return err
	}
	meta, any := s.snaps.Latest()
	if !any {
		return nil
	}
	began := time.Now()
	if s.machine, err = s.restore(meta); err != nil {
		return err
	}
	s.log.Info("restored a snapshot", "index", meta.Index, "keys", s.machine.Len(), "took", time.Since(began))
	s.conf, s.applied, s.snapshots.index = confState(s.machine.Cluster()), meta.Index, meta.Index
	return nil
}

func (s *store) openLog() error {
	log, found, err := wal.Open(s.cfg.FS, filepath.Join(s.cfg.Dir, logDir), wal.Options{
		SegmentBytes: s.cfg.SegmentBytes, Log: s.log, Wait: s.waitForDisk,
	})
	if err != nil {
		return s.markDamaged(err)
	}
	s.wal = log
	if err := s.restoreLog(found); err != nil {
		return errors.Join(s.markDamaged(err), log.Close())
	}
	s.logProblem.clear()
	s.opened = true
	return nil
}

// restoreLog combines the log with the snapshot, whose index and term the state machine has.
func (s *store) restoreLog(found *wal.Recovered) error {
	base, baseTerm := s.machine.Index(), s.machine.Term()
	hard, last := found.State, found.Index+uint64(len(found.Entries))
	hard.Term, hard.Commit = max(hard.Term, baseTerm), max(hard.Commit, base)
	member, err := s.readFile(memberFile)
	if err != nil {
		return err
	}

	if found.State == (wal.State{}) && last == 0 && (member != "" || s.applied != initialIndex) {
		// This member may have voted and acknowledged (S3).
		return fmt.Errorf("%w: the log in %s is missing; restore it, or remove the whole state directory",
			outcome.ErrStateLost, filepath.Join(s.cfg.Dir, logDir))
	}

	if found.Index > base {
		return fmt.Errorf("%w: the log begins after %d, the newest snapshot is of %d",
			outcome.ErrStateLost, found.Index, base)
	}
	if last < base || termAt(found, base) != baseTerm {
		// The log is new, or the node crashed after it received a snapshot and before it reset the
		// log.
		if err := s.wal.Reset(base, baseTerm, hard); err != nil {
			return err
		}
		found, last = &wal.Recovered{Index: base, Term: baseTerm}, base
	}

	if hard.Commit > last {
		return fmt.Errorf("%w: the log ends at %d, entry %d was committed", outcome.ErrStateLost, last, hard.Commit)
	}
	entries := found.Entries
	if err := s.setStorage(found.Index, found.Term, entries, hard); err != nil {
		return err
	}

	for _, e := range entries {
		s.snapshots.logBytes += int64(len(e.Data) + entryOverhead)
	}
	if member != "" {
		return nil
	}
	return writeMember(s.cfg.FS, s.cfg.Dir, s.cfg.Cluster.GetId(), s.id)
}

func writeMember(fs disk.FS, dir, cluster string, raftID uint64) error {
	return disk.WriteFile(fs, filepath.Join(dir, memberFile), fmt.Appendf(nil, "cluster %s\nraft id %d\n", cluster, raftID))
}

// termAt returns the term of an entry in the log.
func termAt(found *wal.Recovered, index uint64) uint64 {
	if index == found.Index {
		return found.Term
	}
	return found.Entries[index-found.Index-1].Term
}

// readFile returns the beginning of a small file in the state directory, "" if it does not exist.
func (s *store) readFile(name string) (string, error) {
	f, err := s.cfg.FS.Open(filepath.Join(s.cfg.Dir, name))
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer f.Close()
	text := make([]byte, 512)
	n, _ := f.ReadAt(text, 0)
	return string(text[:n]) + "\n", nil
}

// markDamaged records in the state directory that the disk has failed: the next start could read
// what never reached the disk (S3, S4). It returns err.
func (s *store) markDamaged(err error) error {
	if errors.Is(err, wal.ErrFailed) {
		s.writeDamaged(err)
	}
	return err
}

// writeDamaged writes the file that keeps this node from using its log again.
func (s *store) writeDamaged(err error) {
	text := fmt.Sprintf("%s\n%v\n\nThis node's log cannot be trusted any more. The node returns as a new member.\n"+
		"If a majority of the voters has this file, `kith recover` begins a new cluster with what the log contains.\n",
		time.Now().Format(time.RFC3339), err)
	if failed := disk.WriteFile(s.cfg.FS, filepath.Join(s.cfg.Dir, damagedFile), []byte(text)); failed != nil {
		s.log.Error("cannot mark the state directory as damaged", "dir", s.cfg.Dir, "error", failed)
	}
}

// write appends to the log on disk: the entries, and the hard state if it was not saved yet. It
// reports whether it had to wait for room.
func (s *store) write(added []*pb.Entry, sync bool) (waited bool, err error) {
	if s.wal == nil {
		return false, nil
	}
	entries := make([]wal.Entry, len(added))
	for i, e := range added {
		entries[i] = wal.Entry{Index: e.GetIndex(), Term: e.GetTerm(), Type: uint8(e.GetType()), Data: e.GetData()}
	}

	var hard *wal.State
	if s.hardUnsaved {
		hard = &wal.State{Term: s.hard.GetTerm(), Vote: s.hard.GetVote(), Commit: s.hard.GetCommit()}
		if mutation.Bug(mutation.ForgetVote) {
			hard.Vote = 0
		}
	}

	err = s.writeLog(func() error {
		err := s.wal.Append(hard, entries, sync)
		waited = s.logProblem.String() != ""
		return err
	})
	s.hardUnsaved = s.hardUnsaved && err != nil
	return waited, err
}

func (s *store) closeLog() error {
	if s.wal == nil {
		return nil
	}
	return s.wal.Close()
}
