package locate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/net/secret"
	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/internal/storage/safefile"
	"github.com/kith-go/kith/internal/wakeup"
	"github.com/kith-go/kith/peers"
)

// How often a node looks for other peers files. A standalone node hurries, because it may hold the
// same locks as its peers.
const (
	searchPause           = 5 * time.Second
	standaloneSearchPause = 250 * time.Millisecond
)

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
	// Paths are the places where the node would look for its file at a start.
	Paths []string
	// Last is /etc/peers.json, which may be any program's. It is "" if a setting names the node's file.
	Last string
	// Current returns the node's current list.
	Current func() *peers.Peers
	// MayList reports whether a list may have this node as it has started. MayListNow uses the present
	// addresses of the machine.
	MayList, MayListNow func(*peers.Peers) bool
	// Halt is called with the cause and the remedy if a standalone node is listed with others.
	Halt func(error)
	Log  *slog.Logger

	found atomic.Pointer[[]UnusedFile]
}

// Unused returns the result of the last search, which must not be changed. It does not block.
func (s *FileSearch) Unused() []UnusedFile {
	if found := s.found.Load(); found != nil {
		return *found
	}
	return nil
}

// Run searches until ctx ends, or until it has halted the node.
func (s *FileSearch) Run(ctx context.Context) {
	pause := searchPause
	if s.Source.Standalone {
		pause = standaloneSearchPause
	}

	for len(s.Paths) > 0 {
		found, halt := s.search()
		for _, f := range found {
			if f.Effect != Ignored && !slices.Contains(s.Unused(), f) {
				s.Log.Warn("edits of a peers file do not reach this node", "reason", f.Text)
			}
		}
		s.found.Store(&found)

		if halt != nil {
			s.Halt(halt)
			return
		}
		if !wakeup.Sleep(ctx, pause) {
			return
		}
	}
}

func (s *FileSearch) search() (found []UnusedFile, halt error) {
	used, _ := os.Stat(s.Source.Path) // nil without one
	if used != nil && s.Source.Syncer == nil {
		found = checkMount(s.Source.Path)
	}
	if s.Source.Standalone && s.Paths[0] == peers.SearchPaths()[0] {
		found = checkReach()
	}
	found = append(found, checkOwner(cmp.Or(s.Source.Copy, s.Source.Path))...)

	for _, path := range s.Paths {
		info, err := os.Stat(path)
		if err != nil || path == s.Source.Path || os.SameFile(info, used) {
			continue
		}

		file, _ := readFile(path)
		list, err := file.List, file.Err
		switch {
		case list == nil && err == nil: // it has just been removed
		case path == s.Last && err != nil:
			found = append(found, s.aloneBeside("is not usable: "+err.Error())...)
		case path == s.Last && !s.isListed(path, list):
			found = append(found, s.aloneBeside("lists no name or address that it has started with")...)
		case path == s.Last && !s.Source.Standalone && Compare(list, s.Current()) != Mine: // a neighbour's
		case !s.Source.Standalone:
			if err == nil && s.isOtherVersion(list) {
				found = append(found, s.hidden(path, used != nil && info.ModTime().After(used.ModTime())))
			}
		case err != nil:
			found = append(found, UnusedFile{fmt.Sprintf("this node is standalone, and %s has appeared but is not usable: %v", path, err), Missed})
		case len(list.Peers) > 1 && s.isListed(path, list):
			return nil, fmt.Errorf("it has started standalone for lack of a peers file, and now %s lists it with others: "+
				"restart it to join them; the keys that it has in memory are lost", path)
		default:
			found = append(found, UnusedFile{fmt.Sprintf("this node has started standalone, before %s appeared: restart it to use that file", path), Missed})
		}
	}

	switch _, err := os.Stat(s.Last); {
	case err != nil && isLink(s.Last):
		found = append(found, s.aloneBeside(brokenLink)...)
	case err == nil && !slices.Contains(s.Paths, s.Last):
		found = append(found, s.aloneBeside("has another label or key")...)
	}
	return found, nil
}

// isListed reports whether the list from path may have this node. An address that has come since the
// start counts only with a cluster key beside the file: without one, a restart would fail.
func (s *FileSearch) isListed(path string, list *peers.Peers) bool {
	key := keyBeside(path)
	return s.MayList(list) || s.Source.Standalone && isRegular(key) && secret.IsKeyFile(key) && s.MayListNow(list)
}

// aloneBeside reports why a standalone node does not use /etc/peers.json.
func (s *FileSearch) aloneBeside(reason string) []UnusedFile {
	if !s.Source.Standalone {
		return nil
	}
	return []UnusedFile{{fmt.Sprintf("this node is standalone beside %s, which %s; to join those peers, correct that and restart the node; "+
		"otherwise set Config.Standalone (kith agent --standalone)", s.Last, reason), Ignored}}
}

// isOtherVersion reports whether list is of this cluster, and has other peers than the current one.
func (s *FileSearch) isOtherVersion(list *peers.Peers) bool {
	current := s.Current()
	return list.CheckOverlap(current) == nil && !hasOtherLabel(list, current) && !current.Diff(list).Empty()
}

// hidden describes a file with other peers. newer means that it was written after the node's own.
func (s *FileSearch) hidden(path string, newer bool) UnusedFile {
	text := path + " has other peers, and is not used, because "
	switch {
	case s.Source.Syncer != nil && path == s.Last:
		return UnusedFile{text + "the list comes from $PEERS_SYNC_URL: update the file, or remove it if no other program needs it", Ignored}
	case s.Source.Syncer != nil:
		return UnusedFile{Text: text + "the list comes from $PEERS_SYNC_URL: edit it on the server, and remove the file"}
	case s.Source.Path == "":
		return UnusedFile{Text: text + "this node has joined without a file: restart it, or remove the file"}
	}

	file := UnusedFile{Text: text + "this node follows " + s.Source.Path + ": remove the wrong one of the two, and restart the node"}
	if newer {
		file.Effect = Missed
	}
	return file
}

// checkReach reports a place where a standalone node can no longer look for a file, such as a new
// directory that only root may enter.
func checkReach() []UnusedFile {
	if _, err := peers.Find(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return []UnusedFile{{fmt.Sprintf("this node is standalone, and may have missed its peers file: %v", err), Missed}}
	}
	return nil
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
