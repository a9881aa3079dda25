package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/wal"
)

const (
	// damagedFile is written when the disk has failed. While it exists the node stays out of
	// consensus (S3, S4).
	damagedFile = "damaged"
	// divergedFile is written when the leader contradicts this node's state, with the same effect
	// (S3).
	divergedFile = "diverged"
	// memberFile shows that the directory has had a log. It is written before this node tells other
	// nodes about anything in that log.
	memberFile = "member"

	logDir, snapshotDir = "log", "snapshots"
)

// StateFiles returns the names of what a replica creates in its directory.
func StateFiles() []string {
	return append([]string{logDir, snapshotDir, memberFile}, MarkerFiles()...)
}

// MarkerFiles returns the names of the files that keep a replica from starting.
func MarkerFiles() []string { return []string{damagedFile, divergedFile} }

func writeMember(fs disk.FS, dir, cluster string, raftID uint64) error {
	return disk.WriteFile(fs, filepath.Join(dir, memberFile), fmt.Appendf(nil, "cluster %s\nraft id %d\n", cluster, raftID))
}

// readFile returns the beginning of a small file in the state directory, "" if it does not exist.
func readFile(cfg Config, name string) (string, error) {
	f, err := cfg.FS.Open(filepath.Join(cfg.Dir, name))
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

// markIfFailed records in the state directory that the disk has failed: the next start could read
// what never reached the disk (S3, S4). It returns err.
func (s *Store) markIfFailed(err error) error {
	if errors.Is(err, wal.ErrFailed) {
		s.MarkDamaged(err)
	}
	return err
}

// MarkDamaged writes the file that keeps this node from using its log again. It blocks, and is
// safe for concurrent use.
func (s *Store) MarkDamaged(err error) {
	text := fmt.Sprintf("%s\n%v\n\nThis node's log cannot be trusted any more. The node returns as a new member.\n"+
		"If a majority of the voters has this file, `kith recover` begins a new cluster with what the log contains.\n",
		time.Now().Format(time.RFC3339), err)
	if failed := disk.WriteFile(s.cfg.FS, filepath.Join(s.cfg.Dir, damagedFile), []byte(text)); failed != nil {
		s.cfg.Log.Error("cannot mark the state directory as damaged", "dir", s.cfg.Dir, "error", failed)
	}
}

// MarkDiverged records a contradiction with the leader, for CheckUsable. It blocks, and is safe for
// concurrent use.
func (s *Store) MarkDiverged(what string) {
	if err := disk.WriteFile(s.cfg.FS, filepath.Join(s.cfg.Dir, divergedFile), []byte(what)); err != nil {
		s.cfg.Log.Error("cannot record the divergence in the state directory", "dir", s.cfg.Dir, "error", err)
	}
}

// DivergedError is the error of a store for which MarkDiverged was called.
type DivergedError struct {
	What string // the contradiction
}

// Error implements error.
func (e *DivergedError) Error() string { return "the state has diverged: " + e.What }

// CheckUsable returns a *DivergedError or outcome.ErrStateLost if an earlier run has found that the
// member must not take part any more. It blocks while it reads.
func CheckUsable(cfg Config) error {
	if cfg.Dir == "" {
		return nil
	}

	text, err := readFile(cfg, divergedFile)
	if text != "" {
		return &DivergedError{strings.TrimSpace(text)}
	}
	if err == nil {
		text, err = readFile(cfg, damagedFile)
	}
	if text != "" {
		return fmt.Errorf("%w: its disk has failed before, see %s: %.200q",
			outcome.ErrStateLost, filepath.Join(cfg.Dir, damagedFile), text)
	}
	return err
}
