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

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/storage/disk"
	"github.com/kith-go/kith/internal/storage/snapshot"
	"github.com/kith-go/kith/internal/storage/wal"
)

const (
	// A cluster begins with its initial state at this index and term, as if a snapshot had been installed (S1).
	initialIndex = 1
	initialTerm  = 1

	// damagedFile is written when the disk has failed. While it exists the node stays out of consensus (S3, S4).
	damagedFile = "damaged"
	// divergedFile is written when the leader contradicts this node's state, with the same effect (S3).
	divergedFile = "diverged"
	// memberFile shows that the directory has had a log. It is written before other nodes hear of anything in that log.
	memberFile = "member"

	logDir, snapshotDir = "log", "snapshots"
)

// StateFiles returns the names of what a replica creates in its directory.
func StateFiles() []string {
	return append([]string{logDir, snapshotDir, memberFile}, MarkerFiles()...)
}

// MarkerFiles returns the names of the files that keep a replica from starting.
func MarkerFiles() []string { return []string{damagedFile, divergedFile} }

func (r *Replica) lastIndex() uint64 {
	index, _ := r.storage.LastIndex() // never fails
	return index
}

// checkUsable returns an error if an earlier run has found that this member must not take part any more.
func (r *Replica) checkUsable() error {
	if r.cfg.Dir == "" {
		return nil
	}

	text, err := r.readFile(divergedFile)
	if text != "" {
		return r.diverged(strings.TrimSpace(text))
	}
	if err == nil {
		text, err = r.readFile(damagedFile)
	}
	if text != "" {
		return fmt.Errorf("%w: its disk has failed before, see %s: %.200q", outcome.ErrStateLost, filepath.Join(r.cfg.Dir, damagedFile), text)
	}
	return err
}

// open restores the state machine and the log.
func (r *Replica) open() (err error) {
	if r.machine, err = state.Bootstrap(r.cfg.Cluster, initialIndex, initialTerm); err != nil {
		return fmt.Errorf("consensus: %w", err)
	}
	r.conf, r.applied = confState(r.machine.Cluster()), initialIndex
	if r.cfg.Dir == "" {
		if len(r.cfg.Cluster.GetMembers()) != 1 {
			return errors.New("consensus: a member of a larger cluster needs a state directory")
		}
		return r.setStorage(initialIndex, initialTerm, nil, wal.State{Term: initialTerm, Commit: initialIndex})
	}
	err = r.openSnapshots()
	if err == nil {
		err = r.openLog()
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
func (r *Replica) setStorage(index, term uint64, entries []wal.Entry, hard wal.State) error {
	r.hard = &pb.HardState{Term: &hard.Term, Vote: &hard.Vote, Commit: &hard.Commit}
	r.storage = raft.NewMemoryStorage()
	err := errors.Join(r.storage.ApplySnapshot(newSnapshot(index, term, r.conf)), r.storage.SetHardState(r.hard), r.storage.Append(raftEntries(entries)))
	if err == nil && r.snapshots.index > index {
		_, err = r.storage.CreateSnapshot(r.snapshots.index, nil, nil)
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

func (r *Replica) openSnapshots() (err error) {
	if r.snaps, err = snapshot.OpenStore(r.cfg.FS, filepath.Join(r.cfg.Dir, snapshotDir)); err != nil {
		return err
	}
	meta, any := r.snaps.Latest()
	if !any {
		return nil
	}
	began := time.Now()
	if r.machine, err = r.restore(meta); err != nil {
		return err
	}
	r.log.Info("restored a snapshot", "index", meta.Index, "keys", r.machine.Len(), "took", time.Since(began))
	r.conf, r.applied, r.snapshots.index = confState(r.machine.Cluster()), meta.Index, meta.Index
	return nil
}

func (r *Replica) openLog() error {
	log, found, err := wal.Open(r.cfg.FS, filepath.Join(r.cfg.Dir, logDir), wal.Options{
		SegmentBytes: r.cfg.SegmentBytes, Log: r.log, Wait: r.waitForDisk,
	})
	if err != nil {
		return r.markDamaged(err)
	}
	r.wal = log
	if err := r.restoreLog(found); err != nil {
		return errors.Join(r.markDamaged(err), log.Close())
	}
	r.logProblem.clear()
	return nil
}

// restoreLog combines the log with the snapshot, whose index and term the state machine has.
func (r *Replica) restoreLog(found *wal.Recovered) error {
	base, baseTerm := r.machine.Index(), r.machine.Term()
	hard, last := found.State, found.Index+uint64(len(found.Entries))
	hard.Term, hard.Commit = max(hard.Term, baseTerm), max(hard.Commit, base)
	member, err := r.readFile(memberFile)
	if err != nil {
		return err
	}
	if found.State == (wal.State{}) && last == 0 && (member != "" || r.applied != initialIndex) {
		return fmt.Errorf("%w: the log in %s is missing; restore it, or remove the whole state directory",
			outcome.ErrStateLost, filepath.Join(r.cfg.Dir, logDir)) // this member may have voted and acknowledged (S3)
	}
	if found.Index > base {
		return fmt.Errorf("%w: the log begins after %d, the newest snapshot is of %d", outcome.ErrStateLost, found.Index, base)
	}
	if last < base || termAt(found, base) != baseTerm {
		// The log is new, or the node crashed after it received a snapshot and before it reset the log.
		if err := r.wal.Reset(base, baseTerm, hard); err != nil {
			return err
		}
		found, last = &wal.Recovered{Index: base, Term: baseTerm}, base
	}
	if hard.Commit > last {
		return fmt.Errorf("%w: the log ends at %d, entry %d was committed", outcome.ErrStateLost, last, hard.Commit)
	}
	entries := found.Entries
	if err := r.setStorage(found.Index, found.Term, entries, hard); err != nil {
		return err
	}
	for _, e := range entries {
		r.snapshots.logBytes += int64(len(e.Data) + entryOverhead)
	}
	if member != "" {
		return nil
	}
	return writeMember(r.cfg.FS, r.cfg.Dir, r.cfg.Cluster.GetId(), r.id)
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
func (r *Replica) readFile(name string) (string, error) {
	f, err := r.cfg.FS.Open(filepath.Join(r.cfg.Dir, name))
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

// markDamaged records in the state directory that the disk has failed: the next start could read what never reached the disk (S3, S4). It
// returns err.
func (r *Replica) markDamaged(err error) error {
	if errors.Is(err, wal.ErrFailed) {
		r.writeDamaged(err)
	}
	return err
}

// writeDamaged writes the file that keeps this node from using its log again.
func (r *Replica) writeDamaged(err error) {
	text := fmt.Sprintf("%s\n%v\n\nThis node's log cannot be trusted any more. The node returns as a new member.\n"+
		"If a majority of the voters has this file, `kith recover` begins a new cluster with what the log contains.\n", time.Now().Format(time.RFC3339), err)
	if failed := disk.WriteFile(r.cfg.FS, filepath.Join(r.cfg.Dir, damagedFile), []byte(text)); failed != nil {
		r.log.Error("cannot mark the state directory as damaged", "dir", r.cfg.Dir, "error", failed)
	}
}
