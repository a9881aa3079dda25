package locate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/peers"
)

// searchPause is how often a node looks for other peers files.
const searchPause = 5 * time.Second

// UnusedFile is a peers file whose edits do not reach the node.
type UnusedFile struct {
	// Text names the file, the cause and the remedy.
	Text   string
	Effect Effect
}

// Effect says what an [UnusedFile] means for the node.
type Effect int

// The effects.
const (
	WouldMiss Effect = iota // the node would miss the next edit
	Missed                  // the node has missed an edit
	Ignored                 // the file may not be meant for the node
)

// FileSearch looks for peers files whose edits do not reach a node. Its fields must be set before
// Run. Its methods are safe for concurrent use.
type FileSearch struct {
	Source peerlist.Source
	// Paths are the places where the node would look for its file when it starts.
	Paths []string
	// Current returns the node's current list.
	Current func() *peers.Peers
	Log     *slog.Logger

	found atomic.Pointer[[]UnusedFile]
}

// Unused returns the result of the last search, which must not be changed. It does not block.
func (s *FileSearch) Unused() []UnusedFile {
	if found := s.found.Load(); found != nil {
		return *found
	}
	return nil
}

// Run searches until ctx ends.
func (s *FileSearch) Run(ctx context.Context) {
	for len(s.Paths) > 0 {
		found := s.search()
		for _, f := range found {
			if f.Effect != Ignored && !slices.Contains(s.Unused(), f) {
				s.Log.Warn("edits of a peers file do not reach this node", "reason", f.Text)
			}
		}
		s.found.Store(&found)

		if !wakeup.Sleep(ctx, searchPause) {
			return
		}
	}
}

func (s *FileSearch) search() (found []UnusedFile) {
	own := cmp.Or(s.Source.Copy, s.Source.Path)
	used, _ := os.Stat(own) // nil without one
	if used != nil && s.Source.Syncer == nil {
		found = checkMount(own)
	}
	found = append(found, checkOwner(own)...)

	for _, path := range s.Paths {
		info, err := os.Stat(path)
		if err != nil || path == own || os.SameFile(info, used) {
			continue
		}

		file, _ := readFile(path)
		list, current := file.List, s.Current()
		if list != nil && list.CheckOverlap(current) == nil && !OtherCluster(list, current) && !current.Diff(list).Empty() {
			found = append(found, s.hidden(path, used != nil && info.ModTime().After(used.ModTime())))
		}
	}
	return found
}

// hidden describes an unused file that has other peers. newer means that it was written after the
// node's own file.
func (s *FileSearch) hidden(path string, newer bool) UnusedFile {
	text := path + " has other peers, and is not used, because "
	switch {
	case s.Source.Syncer != nil:
		return UnusedFile{text + "the list comes from $PEERS_SYNC_URL: name the file in $PEERS_PATH to keep it up to date, or remove it", Ignored}
	case s.Source.Path == "":
		return UnusedFile{Text: text + "this node has joined without a file: restart it, or remove the file"}
	}

	file := UnusedFile{Text: text + "this node follows " + s.Source.Path + ": remove the wrong one of the two, and restart the node"}
	if newer {
		file.Effect = Missed
	}
	return file
}

// checkOwner reports a file that another user has taken over, as rsync -a does. Its content need not
// have changed.
func checkOwner(path string) []UnusedFile {
	if err := peerlist.CheckFile(path); path != "" && errors.Is(err, safefile.ErrOtherUser) {
		return []UnusedFile{{Text: fmt.Sprintf("this node no longer accepts its %v", err)}}
	}
	return nil
}

// checkMount reports a file that is mounted alone, as with subPath or docker -v FILE. Such a mount
// keeps the old content when the file is replaced outside the container.
func checkMount(path string) []UnusedFile {
	const remedy = ": mount its directory instead, and restart the node"

	switch mounted, replaced := mountState(path); {
	case mounted && replaced:
		return []UnusedFile{{path + " is mounted as a single file, and was replaced outside the container" + remedy, Missed}}
	case mounted:
		return []UnusedFile{{path + " is mounted as a single file, so this node will not see a file that replaces it" + remedy, WouldMiss}}
	}
	return nil
}
