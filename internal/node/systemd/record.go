package systemd

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/kith-go/kith/internal/base/boottime"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/node/setup/apidir"
	"github.com/kith-go/kith/internal/raft/statedir"
)

const (
	recordFile = "majority"
	keptSuffix = ".kept"

	// recentMajority is the age up to which a record holds the next start.
	recentMajority = time.Minute
	// renewAfter is the age at which a record is renewed.
	renewAfter = 2 * time.Second
	// recordPoll is how often the node is asked for its leader, and firstRecordPoll how often until it
	// has had one.
	recordPoll      = time.Second
	firstRecordPoll = 100 * time.Millisecond
)

// record is a pair of empty files, of which only the times of modification count. So renewing them
// needs no space on the disk. One says when the node last had a majority. The other, with keptSuffix,
// says when a run that keeps the record last finished its set-up. A run outside a unit with Type=notify
// keeps none, and neither does an earlier release.
type record struct {
	path   string               // "" if there is no directory for it
	uptime func() time.Duration // of the machine
}

// recordOf returns the record of a node. Its place must be known before kith.Start, which may fail or
// block, and must not depend on the key or the list, which a broken release gets wrong.
func recordOf(cfg Config) record {
	r := record{uptime: boottime.Clock()}
	if cfg.Dir != "" {
		r.path = filepath.Join(cfg.Dir, recordFile)
	} else if parent, err := statedir.Parent(os.Geteuid()); err == nil {
		// Several units may share the parent. The path of the control group has the name of this one.
		unit, _ := os.ReadFile("/proc/self/cgroup")
		id := sha256.Sum256(fmt.Appendf(nil, "%s %q %d", filepath.Base(string(unit)), cfg.Name, cfg.PID))
		r.path = filepath.Join(parent, fmt.Sprintf("%s-%x", recordFile, id[:4]))
	}
	return r
}

// read returns the kind of the present start.
func (r record) read() startKind {
	switch {
	case r.path == "":
	case time.Since(modified(r.path)).Abs() < min(recentMajority, r.uptime()):
		return heldStart
	case apidir.LastStart(filepath.Dir(r.path)).After(modified(r.path + keptSuffix)):
		return unknownStart
	}
	return plainStart
}

// modified returns the zero time for a missing file.
func modified(path string) time.Time {
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// renew sets the time of the record's file with this suffix, and creates the file if necessary.
func (r record) renew(suffix string) error {
	if r.path == "" {
		return errors.New("there is no state directory")
	}

	path, t := r.path+suffix, time.Now()
	err := os.Chtimes(path, t, t)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Chtimes(path, t, t))
}

// keep renews the record while the node has a leader or the start is held, until the service closes.
// A stop counts as the moment at which it began, because the node gives up its leader on purpose.
func (s *Service) keep(r record) {
	var kept, warned bool
	var renewed time.Time

	for holds, stopping := false, s.running.Done(); ; {
		now, last := s.current(), wakeup.IsClosed(s.closing)
		holds = holds && s.running.Err() != nil ||
			now.start == heldStart && !now.ready ||
			now.node != nil && now.node.Status().Consensus.Leader != ""

		var err error
		if holds && (last || time.Since(renewed) >= renewAfter) {
			err, renewed = r.renew(""), time.Now()
		}
		if !kept && now.start != unknownStart && wakeup.IsClosed(s.setUp) {
			err, kept = errors.Join(err, r.renew(keptSuffix)), true
		}
		if err != nil && !warned && now.node != nil {
			warned = true
			now.node.Duties().Log.Warn("cannot record the majority, so the next restart may not wait for it",
				"error", err, "remedy", "give the unit a StateDirectory")
		}
		if last {
			return
		}

		poll := recordPoll
		if renewed.IsZero() {
			poll = firstRecordPoll
		}
		select {
		case <-time.After(poll):
		case <-stopping:
			stopping = nil
		case <-s.closing:
		}
	}
}
