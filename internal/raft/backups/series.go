// Package backups names the backups of a cluster in a store, and decides which of them stay. Both
// the nodes' scheduled backups and module openstack use this package.
package backups

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// timeFormat is the part of a name that says when the backup began.
const timeFormat = "20060102T150405.000000Z"

// Store holds named files: a directory, or a container of an object storage. Its methods block
// until they are done or ctx ends.
type Store interface {
	// Put stores the output of write, and returns its size in bytes. After an error there is no
	// file with this name.
	Put(ctx context.Context, name string, write func(io.Writer) error) (size int64, err error)
	// List returns the sizes of the files whose names begin with prefix, by name.
	List(ctx context.Context, prefix string) (map[string]int64, error)
	// Delete removes a file. A missing file is not an error.
	Delete(ctx context.Context, name string) error
}

// Backup is a backup in a store.
type Backup struct {
	Name string
	Size int64     // in bytes
	Time time.Time // when it began
}

// Series is the backups of one cluster: the files in Store whose names consist of Prefix, a time
// and Suffix. It ignores all other files.
type Series struct {
	Store          Store
	Prefix, Suffix string

	// Keep is how many backups are kept regardless of their age. Further backups are kept until
	// they reach MaxAge.
	Keep   int
	MaxAge time.Duration
}

// Take stores the output of write as the backup for the time now, and then deletes the backups that
// have expired. If only the deletion fails, it returns the backup with an error.
func (s Series) Take(ctx context.Context, now time.Time, write func(io.Writer) error) (Backup, error) {
	now = now.UTC().Truncate(time.Microsecond)
	name := s.Prefix + now.Format(timeFormat) + s.Suffix

	size, err := s.Store.Put(ctx, name, write)
	if err != nil {
		return Backup{}, fmt.Errorf("back up: %w", err)
	}

	taken := Backup{Name: name, Size: size, Time: now}
	if err := s.deleteExpired(ctx, now); err != nil {
		return taken, fmt.Errorf("delete old backups: %w", err)
	}
	return taken, nil
}

// List returns the backups, the latest first.
func (s Series) List(ctx context.Context) ([]Backup, error) {
	sizes, err := s.Store.List(ctx, s.Prefix)
	if err != nil {
		return nil, err
	}

	var all []Backup
	for name, size := range sizes {
		text, hasSuffix := strings.CutSuffix(strings.TrimPrefix(name, s.Prefix), s.Suffix)
		if began, err := time.Parse(timeFormat, text); err == nil && hasSuffix {
			all = append(all, Backup{Name: name, Size: size, Time: began})
		}
	}

	slices.SortFunc(all, func(a, b Backup) int { return b.Time.Compare(a.Time) })
	return all, nil
}

func (s Series) deleteExpired(ctx context.Context, now time.Time) error {
	all, err := s.List(ctx)
	if err != nil {
		return err
	}

	for _, old := range s.expired(all, now) {
		if err := s.Store.Delete(ctx, old.Name); err != nil {
			return err
		}
	}
	return nil
}

// expired returns the backups to delete after the backup for the time now was taken. The argument
// all is sorted with the latest first. Backups with a time after now are kept, and do not count
// towards Keep: the clock was ahead when they were made, so their age is unknown.
func (s Series) expired(all []Backup, now time.Time) (expired []Backup) {
	kept := 0
	for _, b := range all {
		switch {
		case b.Time.After(now):
		case b.Time.Equal(now) || kept < s.Keep || now.Sub(b.Time) < s.MaxAge:
			kept++
		default:
			expired = append(expired, b)
		}
	}
	return expired
}
