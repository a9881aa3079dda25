package peerlist

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/peers"
)

// refusedPause is the interval between checks of a peers file that CheckFile has rejected.
const refusedPause = 2 * time.Second

// Source is where the list comes from. The zero value never changes.
type Source struct {
	// Path is the path of the peers file, or "" if there is none. With a server, the file may be
	// missing, or belong to another cluster.
	Path string
	// Syncer fetches the list from the server, and Copy is the preferred file for caching that
	// list. Both are zero if there is no server.
	Syncer *peers.Syncer
	Copy   string

	Standalone bool
}

// CheckFile rejects a peers file that another user may have created: it decides which cluster this
// node joins.
func CheckFile(path string) error {
	info, err := safefile.Check(path)
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is not a regular file (%v): give the path of one", path, info.Mode())
	}
	if err != nil {
		return fmt.Errorf("peers file: %w", err)
	}
	return nil
}

// loadFile returns the valid list in a file that CheckFile accepts.
func loadFile(path string) (*peers.Peers, error) {
	if err := CheckFile(path); err != nil {
		return nil, err
	}
	list, err := peers.LoadFrom(path)
	if err != nil {
		return nil, err
	}
	return list, list.Validate()
}

// Follow calls apply with each new list, and records in l why a list was not applied. It returns
// when running ends, and at once if the source does not change.
func (s Source) Follow(running context.Context, l *List, log *slog.Logger, apply func(*peers.Peers) error) {
	changes := watchFile(running, s.Path)
	switch {
	case s.Syncer != nil:
		changes = s.Syncer.Updates(running)

		var syncer sync.WaitGroup
		syncer.Go(func() { _ = s.Syncer.Run(running) })
		defer syncer.Wait()
	case s.Path == "":
		return
	}

	for change, err := range changes {
		if err == nil {
			err = apply(change.Current)
		}
		if running.Err() != nil {
			return
		}
		if err != nil {
			log.Warn("the newest peers list is not usable, keeping the current one", "error", err)
		}
		l.SetError(err)
	}
}

// watchFile is like peers.Watch, but yields an error instead of content that CheckFile rejects. It
// then stops reading the file until CheckFile accepts it, even if the content is unchanged.
func watchFile(ctx context.Context, path string) iter.Seq2[peers.Change, error] {
	refusal := func() error {
		if _, err := os.Stat(path); err != nil {
			return nil // peers.Watch reports it
		}
		if err := CheckFile(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}

	return func(yield func(peers.Change, error) bool) {
		for ctx.Err() == nil {
			if err := refusal(); err != nil && !yield(peers.Change{}, err) {
				return
			}
			for refusal() != nil {
				if !wakeup.Sleep(ctx, refusedPause) {
					return
				}
			}

			for change, err := range peers.Watch(ctx, path) {
				if refusal() != nil {
					break
				}
				if !yield(change, err) {
					return
				}
			}
		}
	}
}
