package bootstrap

import (
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
)

// lostMark and the time at which state was set aside end the names of its files and directories.
const (
	lostMark   = ".lost-"
	markLayout = "20060102T150405Z"
)

// keptStates is how many times state is kept that was set aside.
const keptStates = 2

// SetAside renames the identity and everything else that a member has written, so that the directory is as good as
// empty. The identity is first: after a crash the others still show that state was lost. It returns the end of
// the new names.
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

// newMark returns the mark for a time, or for the next second if a name has that one or a later one. So
// no state is overwritten, and the newest sorts last also after the clock was set back.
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
