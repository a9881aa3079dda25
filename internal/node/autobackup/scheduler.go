// Package autobackup makes scheduled backups: one for each directory in each interval.
//
// A key records the latest backup of the cluster. When the next one is due, the nodes that have a
// directory take a lock in turn. The holder makes a backup unless both the key and its directory
// have a recent one. So nodes that share a directory share the work, and stand in for each other.
package autobackup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/backups"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
)

const (
	// probeLimit is how long the directory may take for a small file.
	probeLimit = 30 * time.Second
	// minBackupLimit is the least time limit of a backup. The limit is half the interval if that is
	// longer.
	minBackupLimit = 10 * time.Minute
)

// Config describes a node and its backups.
type Config struct {
	// Dir is "" on a node that makes no backups, and then Every and Keep are not used.
	Dir   string
	Every time.Duration
	Keep  int

	Node      string
	StateDir  string // "" if the node has none
	Replica   replica.Replica
	Lock      *lock.Lock // named Key
	ClusterID func() string
	Consensus func() kithtype.ConsensusStatus
	Backup    func(context.Context, io.Writer) error
	Now       func() time.Time
	Log       *slog.Logger
}

// Scheduler makes this node's share of the backups, and reports on the backups of the whole
// cluster.
type Scheduler struct {
	cfg     Config
	monitor monitor
	disk    diskWorker
	due     time.Time // when the directory needs a backup, by the monotonic clock; only Run uses it
}

// New returns a Scheduler. Run makes the backups.
func New(cfg Config) *Scheduler {
	if abs, err := filepath.Abs(cfg.Dir); err == nil && cfg.Dir != "" {
		cfg.Dir = abs // the program may change its working directory
	}

	s := &Scheduler{
		cfg:     cfg,
		monitor: monitor{view: cfg.Replica.View, now: cfg.Now, seen: time.Now()},
		disk:    diskWorker{dir: cfg.Dir},
	}
	if cfg.Dir != "" {
		s.monitor.every = cfg.Every
	}
	return s
}

// Status describes the backups, and is nil if the cluster schedules none. It does not block.
func (s *Scheduler) Status() *kithtype.BackupStatus { return s.monitor.status() }

// Run makes backups until ctx ends. It returns at once if there is no directory.
func (s *Scheduler) Run(ctx context.Context) {
	if s.cfg.Dir == "" {
		return
	}

	pause := retry.Backoff{Min: min(10*time.Second, s.cfg.Every), Max: s.cfg.Every}
	for ctx.Err() == nil {
		s.awaitDirectory(ctx)

		if err := s.attempt(ctx); err != nil {
			s.fail(ctx, err)
			pause.Sleep(ctx)
		} else {
			s.monitor.report(nil)
			pause.Reset()
		}

		s.awaitDue(ctx)
	}
}

// fail reports an error, unless the end of ctx has caused it.
func (s *Scheduler) fail(ctx context.Context, err error) {
	if ctx.Err() == nil {
		s.monitor.report(err)
		s.cfg.Log.Warn("cannot make a scheduled backup", "dir", s.cfg.Dir, "error", err)
	}
}

// awaitDirectory waits until a file can be written to the directory. Without this check, a node
// that seldom gets the lock would not report a directory that it cannot use.
func (s *Scheduler) awaitDirectory(ctx context.Context) {
	probe := func(context.Context) error { return directory(s.cfg.Dir).probe() }
	for pause := (retry.Backoff{Min: time.Second, Max: time.Minute}); ctx.Err() == nil; pause.Sleep(ctx) {
		err := s.disk.do(ctx, probeLimit, probe)
		if err == nil {
			return
		}
		s.fail(ctx, err)
	}
}

// remaining returns the time until the next backup is due, or 0 or less if a backup is due now.
func (s *Scheduler) remaining() time.Duration {
	status := s.Status()
	if status.Time.IsZero() {
		return 0
	}
	return min(status.Every-status.Age, time.Until(s.due))
}

// awaitDue waits until a backup is due. It checks at least once a minute, so that it notices a
// record that was deleted or restored.
func (s *Scheduler) awaitDue(ctx context.Context) {
	for wait := s.remaining(); wait > 0; wait = s.remaining() {
		if !wakeup.Sleep(ctx, min(wait, time.Minute)) {
			return
		}
	}
}

// attempt makes a backup if one is still due when this node has the lock. It waits for a majority.
func (s *Scheduler) attempt(ctx context.Context) error {
	held, err := s.cfg.Lock.Acquire(ctx)
	if err != nil {
		return err
	}
	defer held.Release(ctx) // Release fails only if the session is lost, which releases the lock too

	if err := s.readDirectory(ctx); err != nil {
		return err
	}
	if s.remaining() > 0 { // a node that holds the lock has applied the former holder's record
		return nil
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(held.Context(), cancel)()
	return errors.Join(s.take(ctx), s.readDirectory(ctx))
}

// readDirectory sets s.due from the backups in the directory.
func (s *Scheduler) readDirectory(ctx context.Context) error {
	var all []backups.Backup
	err := s.disk.do(ctx, probeLimit, func(ctx context.Context) (err error) {
		all, err = s.series().List(ctx)
		return err
	})
	if err != nil {
		return err
	}

	latest, now, least := s.Status(), s.cfg.Now(), s.cfg.Every
	for _, b := range all {
		if b.Time.Equal(latest.Time) {
			least = min(least, latest.Age) // Age is right even if the writer's clock was ahead
		} else if !b.Time.After(now) {
			least = min(least, now.Sub(b.Time))
		}
	}
	s.due = time.Now().Add(s.cfg.Every - least)
	return nil
}

// series returns the backups of this cluster in the directory.
func (s *Scheduler) series() backups.Series {
	// With the ID in the names, a cluster that has started empty by mistake deletes no backup of
	// the former cluster.
	return backups.Series{
		Store:  directory(s.cfg.Dir),
		Prefix: fmt.Sprintf("%s%.8s-", namePrefix, s.cfg.ClusterID()),
		Suffix: ".backup",
		Keep:   s.cfg.Keep,
	}
}

// take makes a backup, and records it.
func (s *Scheduler) take(ctx context.Context) error {
	return s.disk.do(ctx, max(s.cfg.Every/2, minBackupLimit), func(ctx context.Context) error {
		if err := CheckSpace(s.cfg.Dir, s.cfg.StateDir, s.cfg.Consensus()); err != nil {
			return fmt.Errorf("%w: delete old backups and lower --backup-keep, or use another disk", err)
		}

		b, err := s.series().Take(ctx, s.cfg.Now(), func(w io.Writer) error { return s.cfg.Backup(ctx, w) })
		if b.Name == "" {
			return err
		}
		return errors.Join(err, s.publish(ctx, b))
	})
}

// publish tells this node and the others of a backup.
func (s *Scheduler) publish(ctx context.Context, b backups.Backup) error {
	r := record{
		Time:  b.Time,
		Node:  s.cfg.Node,
		Path:  filepath.Join(s.cfg.Dir, b.Name),
		Bytes: b.Size,
		Every: s.cfg.Every,
	}
	s.monitor.taken(r)
	s.cfg.Log.Info("made a scheduled backup", "path", r.Path, "bytes", r.Bytes)

	value, err := json.Marshal(r)
	if err == nil {
		// A value that does not grow can be replaced when the keys are at their quota.
		value = fmt.Appendf(nil, "%-*s", recordSize, value)
		_, err = kv.NewStore(s.cfg.Replica).Set(ctx, Key, value)
	}
	if err != nil {
		return fmt.Errorf("%s is complete, but the other nodes do not learn of it: %w", r.Path, err)
	}
	return nil
}
