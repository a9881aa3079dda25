package filewatch

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"iter"
	"math"
	"os"
	"slices"
	"time"
)

const (
	// createDelay is how long Follow waits for a write notification after a file has appeared with
	// content. If none arrives, the file was moved there.
	createDelay = 50 * time.Millisecond

	// errorDelay is how long an error must last at least before Follow reports it. Editors remove a
	// file for a moment when they save it.
	errorDelay = 200 * time.Millisecond

	forever = time.Duration(math.MaxInt64)
)

// Content is the result of reading a file.
type Content struct {
	Path string
	Data []byte
	Err  error // the file cannot be read, or Data is invalid

	// Replaced is set by [Follow] if notifications have shown that the file was replaced atomically.
	Replaced bool
}

func (c *Content) equal(other *Content) bool {
	return other != nil && c.Path == other.Path && bytes.Equal(c.Data, other.Data) &&
		fmt.Sprint(c.Err) == fmt.Sprint(other.Err)
}

// File describes a file for [Follow].
type File struct {
	Config

	// Read reads the file. It must not block; see [CheckRegular].
	Read func() Content

	// Known is the content that the caller has read already. With nil, the present content is
	// delivered at once.
	Known *Content

	// Settle is how long content must stay the same before it is delivered, unless notifications
	// show that the file was replaced atomically. So it is the longest pause that a writer may make.
	Settle time.Duration

	// SelfChecking says that Read returns an error for a truncated file. While there are no
	// notifications, valid content is then delivered without waiting for Settle.
	SelfChecking bool
}

// CheckRegular returns an error unless path is a regular file. Reading a pipe or a device could block.
func CheckRegular(path string) error {
	info, err := os.Stat(path)
	if err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("cannot watch %s: not a regular file (%v)", path, info.Mode().Type())
	}
	return err
}

// Follow streams each new content of a file, and each new error that lasts. The stream runs in the
// caller's goroutine, so changes during the loop body are seen as one. It ends with ctx.
func Follow(ctx context.Context, file File) iter.Seq[Content] {
	return func(yield func(Content) bool) {
		f := follower{File: file, watcher: New(file.Config)}
		defer f.watcher.Close()

		for ctx.Err() == nil {
			f.look()

			limit := forever
			if f.pending != nil {
				limit = f.delay - time.Since(f.since)
			}
			if limit <= 0 {
				f.Known, f.pending, limit = f.pending, nil, forever
				if !yield(*f.Known) {
					return
				}
			}
			f.watcher.Wait(ctx, limit)
		}
	}
}

// follower is the state of one range loop over the result of Follow. Its field Known holds the
// content that was delivered last.
type follower struct {
	File
	watcher *Watcher

	infos  []fs.FileInfo // state of Paths before the last read; nil for missing files
	readAt time.Time

	pending *Content      // content that differs from Known; nil if the file is unchanged
	since   time.Time     // when pending was first seen
	delay   time.Duration // how long pending must stay unchanged
}

// look reads the file, and updates the pending content.
func (f *follower) look() {
	if !f.mustRead() {
		return
	}
	content := f.Read()

	// A writer may have begun since the watcher woke up.
	how := f.watcher.origin
	if later := origin(f.watcher.latest.Load()); later == created || later == written {
		how = written
	}

	switch {
	case content.equal(f.Known):
		f.pending = nil
	case !content.equal(f.pending):
		f.pending, f.since, f.delay = &content, time.Now(), f.delayOf(content, how)
	case how == created: // the file was read before the notification arrived
		f.since, f.delay = time.Now(), f.delayOf(content, how)
	case how != unknown:
		f.delay = f.delayOf(content, how)
	}

	if f.pending != nil && how != unknown {
		f.pending.Replaced = how != written && len(content.Data) > 0
	}
}

// mustRead returns false for a fast poll that finds the size and time of the file unchanged. Slow
// polls always read, because times can be too coarse to show a change.
func (f *follower) mustRead() bool {
	infos := make([]fs.FileInfo, len(f.Paths))
	for i, path := range f.Paths {
		infos[i], _ = os.Stat(path)
	}

	if f.pending == nil && !f.watcher.notified && time.Since(f.readAt) < f.watcher.cfg.Poll &&
		!f.watcher.watching && slices.EqualFunc(infos, f.infos, sameVersion) {
		return false
	}
	f.infos, f.readAt = infos, time.Now()
	return true
}

func sameVersion(a, b fs.FileInfo) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	return os.SameFile(a, b) && a.Size() == b.Size() && a.Mode() == b.Mode() && a.ModTime().Equal(b.ModTime())
}

// delayOf returns for how long new content must stay the same.
func (f *follower) delayOf(content Content, how origin) time.Duration {
	switch {
	case f.Known == nil:
		return 0
	case content.Err != nil:
		return max(f.Settle, errorDelay)
	case how == written || len(content.Data) == 0:
		return f.Settle
	case how == renamed || f.SelfChecking && !f.watcher.watching:
		return 0
	case how == created:
		return min(f.Settle, createDelay)
	}
	return f.Settle
}
