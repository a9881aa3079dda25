package bootstrap

import (
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
)

// Files and directories that are set aside get a suffix: lostMark, followed by the time.
const (
	lostMark   = ".lost-"
	markLayout = "20060102T150405Z"
)

// keptStates is how many copies of set-aside state are kept.
const keptStates = 2

// SetAside renames the identity and everything else that a member has written, so that the
// directory counts as empty. It renames the identity first, so that after a crash the remaining
// files still show that state was lost. It returns the suffix of the new names.
func (s *Store) SetAside() (mark string, err error) {
	names, err := s.fs.List(s.dir)
	if err != nil {
		return "", err
	}
	mark = newMark(names, time.Now())
	for _, group := range [][]string{{identityFile}, s.state} {
		for _, name := range group {
			if !slices.Contains(names, name) {
				continue
			}
			path := filepath.Join(s.dir, name)
			if err := s.fs.Rename(path, path+mark); err != nil {
				return "", err
			}
		}
		if err := s.fs.SyncDir(s.dir); err != nil {
			return "", err
		}
	}
	return mark, nil
}

// newMark returns the suffix for the time now. If an existing name has the same or a later time, it
// uses one second after the latest such time. So no state is overwritten, and the newest state
// sorts last even if the clock was set back.
func newMark(names []string, now time.Time) string {
	at := now.Truncate(time.Second)
	for _, name := range names {
		_, text, _ := strings.Cut(name, lostMark)
		if used, err := time.Parse(markLayout, text); err == nil && !used.Before(at) {
			at = used.Add(time.Second)
		}
	}
	return lostMark + at.UTC().Format(markLayout)
}

// removeOldStates removes all state that was set aside, except the newest.
func (s *Store) removeOldStates() error {
	names, err := s.fs.List(s.dir)
	if err != nil {
		return err
	}
	var marks []string
	for _, name := range names {
		if _, mark, ok := strings.Cut(name, lostMark); ok {
			marks = append(marks, mark)
		}
	}
	slices.Sort(marks)
	marks = slices.Compact(marks)
	old := marks[:max(0, len(marks)-keptStates)]
	for _, name := range names {
		if _, mark, ok := strings.Cut(name, lostMark); ok && slices.Contains(old, mark) {
			if err := disk.RemoveAll(s.fs, filepath.Join(s.dir, name)); err != nil {
				return err
			}
		}
	}
	return nil
}
