// Package startlist finds the peers list with which a node starts: in its own source, at a member
// of the cluster, or in the state of its last run.
package startlist

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/kith-go/kith/internal/node/endpoint"
	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/peers"
)

// Config says where to look for the list.
type Config struct {
	// Own describes the node's own source: a list, a file or a server.
	Own peerlist.Config
	// Contacts are the addresses in the node's Config.Join.
	Contacts []string
	// The other fields are those of the node's Config.
	JoinPort   uint16
	Observer   bool
	WritePeers bool
}

// Lists are the lists that a node has when it starts.
type Lists struct {
	// Source delivers the later edits of the list. It is zero if there are none.
	Source peerlist.Source
	// Joined reports that First came from the cluster, not from Source.
	Joined bool
	// First is the list from the source or from the cluster.
	First *peers.Peers
	// Start is the list in which the node finds its entry. It is First, unless only the list of the
	// node's last run has that entry.
	Start *peers.Peers
	// FileErr says why the source has no usable list. Then First is its content of the node's last run.
	FileErr error
	// Searched are the places where the node has looked for a file to follow.
	Searched []string

	writeBack bool
}

// Open reads the node's own list. A node without one, and every observer, gets the list from a
// member, and Open blocks until then or until ctx ends. running is the context of later edits.
// Open completes self with what it learns about the node.
func Open(ctx, running context.Context, cfg Config, self *endpoint.Config) (Lists, error) {
	l, err := cfg.openOwn(ctx, running, self)
	if err != nil && !errors.Is(err, peerlist.ErrNoPeers) {
		return Lists{}, err
	}
	if l.Source.Syncer != nil {
		if cfg.Observer {
			l.Source.Path = cfg.observerPath(l.Source)
		}
		if err := self.SearchKey(l.First, l.Source.Path, cfg.files()); err != nil {
			return Lists{}, err
		}
	}

	switch {
	case cfg.Observer:
		l.First, err = cfg.observe(ctx, self, l.Source, l.First)
		l.Source, l.Joined = peerlist.Source{}, true
	case err != nil:
		l.Joined = true
		l.First, err = cfg.join(ctx, self, err)
		if cfg.WritePeers && cfg.Own.Path != "" {
			l.Source = peerlist.File(running, cfg.Own.Path)
		}
	}
	if err != nil {
		return Lists{}, err
	}

	if cfg.Own.Peers == nil && !cfg.Observer {
		l.Searched = cfg.files()
	}
	l.Start = cfg.withEntry(l, self)
	self.Standalone, self.OwnsEntry = l.Source.Standalone, l.Joined || len(cfg.Contacts) > 0
	return l, nil
}

// openOwn reads the node's own list. A member whose source is invalid or missing takes the last
// valid content, as it would if it had kept running.
func (cfg Config) openOwn(ctx, running context.Context, self *endpoint.Config) (Lists, error) {
	cfg.Own.Self = self
	source, own, err := peerlist.Open(ctx, running, cfg.Own)
	self.Server = source.Server
	if err == nil && source.Path != "" && source.Syncer == nil {
		if _, fault := endpoint.ClusterName(self.Cluster, own); fault != nil {
			err = &peerlist.InvalidFileError{Path: source.Path, Err: fmt.Errorf("%s: info.cluster: %w", source.Path, errors.Unwrap(fault))}
		}
	}

	l := Lists{Source: source, First: own, writeBack: cfg.WritePeers}
	invalid, isInvalid := errors.AsType[*peerlist.InvalidFileError](err)
	switch {
	case err == nil || cfg.Observer:
		return l, err
	case isInvalid:
		l.Source, l.FileErr = peerlist.File(running, invalid.Path), invalid.Err
	case source.Syncer != nil:
		l.FileErr = errors.Unwrap(err)
	case errors.Is(err, peerlist.ErrNoPeers) && len(cfg.Contacts) == 0:
		path := self.LastFile(cfg.files())
		l.Source, l.FileErr = peerlist.File(running, path), fmt.Errorf("%s: %w", path, fs.ErrNotExist)
	}

	if l.Source.Path != "" {
		l.First = self.LastRead(l.Source.Path)
	}
	if l.First == nil || l.FileErr == nil {
		return Lists{writeBack: cfg.WritePeers}, err
	}
	cfg.Own.Log.Warn("no usable peers list: starting with that of the last run", "path", l.Source.Path, "error", l.FileErr)
	return l, nil
}

// observerPath returns the path beside which an observer with a server looks for its key. Unlike a
// member, an observer does not store that path. So it prefers the key beside peers.Path, which it
// uses when there is no file, to the key beside the file of another cluster.
func (cfg Config) observerPath(source peerlist.Source) string {
	if cfg.Own.Path != "" || source.Path == source.Copy || !endpoint.HasKeyBeside(peers.Path()) {
		return source.Path
	}
	if list, err := peers.LoadFrom(source.Path); err != nil || list.Validate() != nil {
		return source.Path // it may be the observer's own file
	}
	return peers.Path()
}

// observe gets the agreed list for an observer. Its own list, which may be nil, only provides
// contacts: the observer neither follows nor proposes its edits.
func (cfg Config) observe(ctx context.Context, self *endpoint.Config, source peerlist.Source, own *peers.Peers) (*peers.Peers, error) {
	var files []string
	switch {
	case own == nil && len(cfg.Contacts) == 0:
		return nil, fmt.Errorf("%w: an observer needs the address of a member: "+
			"set Config.Join (kith agent --join), or give it the peers file of the voters",
			peerlist.ErrNoPeers)
	case own == nil:
		files = cfg.files()
	case source.Path != "":
		files = []string{source.Path}
	}
	return self.Observe(ctx, cfg.Contacts, own, cfg.JoinPort, files)
}

// join gets the list for a node without its own: from a member, which adds the node to it, or from
// the run in which it joined. If it can do neither, it returns missing.
func (cfg Config) join(ctx context.Context, self *endpoint.Config, missing error) (*peers.Peers, error) {
	if len(cfg.Contacts) > 0 {
		return self.Join(ctx, cfg.Contacts, cfg.JoinPort, cfg.files())
	}

	if cfg.Own.Path == "" {
		if list := self.Resume(cfg.files()); list != nil {
			return list, nil
		}
	}
	return nil, missing
}

// files returns the paths where the peers file is searched for.
func (cfg Config) files() []string {
	if cfg.Own.Path != "" {
		return []string{cfg.Own.Path}
	}
	return peers.SearchPaths()
}

// withEntry returns l.First, unless only the list that the cluster had last has this node. The
// cluster may need the node's vote to agree on its removal, or l.First may be the list of another
// cluster.
func (cfg Config) withEntry(l Lists, self *endpoint.Config) *peers.Peers {
	if l.Source.Standalone {
		return l.First
	}
	if self.Recognise(l.First, l.Source.Path); self.IsListed(l.First) {
		return l.First
	}

	agreed := self.LastAgreed(l.Source.Path)
	if agreed == nil {
		return l.First
	}

	cfg.Own.Log.Warn("the peers list does not have this node: starting with its entry of the last run",
		"path", l.Source.Path)
	return agreed
}

// Apply gives edits the first list of the node with this name, and the file to write changes to.
func (l Lists) Apply(edits *peerlist.Reconciler, name string) error {
	edits.Describe(name, l.Source.Syncer)
	if l.writeBack && l.Source.Path != "" && l.Source.Syncer == nil {
		edits.WriteBack(l.Source.Path, name)
	}

	if !l.Joined {
		return edits.Edit(l.First)
	}

	if l.Source.Path == "" {
		edits.WriteBack("", name) // so that the node starts with the current list the next time
	}
	return edits.Adopt(l.First)
}
