// Package startlist gets the peers list with which a node starts. Package locate decides where that
// comes from; this package asks the server, a member or the expected nodes.
package startlist

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"path/filepath"

	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/node/setup/endpoint"
	"github.com/kith-go/kith/internal/node/setup/locate"
	"github.com/kith-go/kith/peers"
)

// Config says where to look for the list.
type Config struct {
	locate.Settings
	// Contacts are the addresses in the node's Config.Join, and JoinPort is its Config.JoinPort.
	Contacts []string
	JoinPort uint16
	// Client asks a server. Nil means the default.
	Client *http.Client
	// Members: see peers.Syncer.SetMembers. It may be nil.
	Members func(current *peers.Peers) *peers.Peers
}

// Lists are the lists that a node has when it starts.
type Lists struct {
	locate.Decision
	// Edits delivers the later edits of the list. It is zero if there are none.
	Edits peerlist.Source
	// Joined reports that List came from the cluster, not from Edits.
	Joined bool
	// Discovered reports that it came from the expected nodes instead, which may form a cluster.
	Discovered bool
	// Away reports that List has placeholders for the other peers; see [peerlist.Base.MayBeCopy].
	Away bool

	writeBack bool
	seeds     []string
}

// Open reads the node's own list. A node without one, and every observer, gets the list from a
// member, and Open blocks until then or until ctx ends. It completes self with what it learns.
func Open(ctx context.Context, cfg Config, self *endpoint.Config) (Lists, error) {
	facts := locate.Survey(cfg.Settings, self.Host.FS)
	d, err := locate.Resolve(facts, self.Host.FS)

	// Other nodes of this machine may start while this one waits, so it looks at the disk again.
	var syncer *peers.Syncer
	if err == nil && d.Ask == locate.AskServer {
		if syncer, err = cfg.newSyncer(facts, self); err != nil {
			return Lists{}, err
		}
		facts.Served = ask(ctx, syncer)
		d, err = locate.Resolve(facts.Refresh(self.Host.FS), self.Host.FS)

		// A copy shortens the first attempt, but this node cannot start with it.
		if facts.Served.Err != nil && errors.Is(err, locate.ErrNoMatchingPeer) {
			facts.Served = ask(ctx, syncer)
			d, err = locate.Resolve(facts.Refresh(self.Host.FS), self.Host.FS)
		}
	}
	if err == nil && cfg.movedBeforeBootstrap(d, facts, self) && removeWritten(d.File.Path) == nil {
		self.Log.Info("removed the peers file that this node wrote at its former address", "path", d.File.Path)
		return Open(ctx, cfg, self)
	}
	discovered, away := false, false
	if err == nil && d.Ask == locate.AskMember && !cfg.Observer {
		if away = cfg.mayBeCopy(d.Former, self); away {
			self.Log.Info("the address and all seeds differ from the last run: looking for the cluster only at the seeds")
			d.Former.Base.Read = peerlist.HideOthers(d.Former.Base.Read, d.Former.Name)
		}
		if facts.Joined, discovered, err = cfg.discoverOrJoin(ctx, facts, d, self); err != nil {
			return Lists{}, err
		}
		d, err = locate.Resolve(facts.Refresh(self.Host.FS), self.Host.FS)
	}

	for _, w := range d.Warnings {
		self.Log.Warn(w.Message, w.Attrs...)
	}
	if err != nil {
		return Lists{}, err
	}
	if cfg.Observer {
		return cfg.observe(ctx, d, self)
	}

	l := Lists{
		Decision:   d,
		Edits:      peerlist.Source{Path: d.File.Path, Syncer: syncer, Copy: d.Copy.Path, Standalone: d.Source == locate.Standalone},
		Joined:     d.Source == locate.FromMember && !discovered,
		Discovered: discovered,
		Away:       away && self.Joined == "",
		writeBack:  cfg.WritePeers,
		seeds:      cfg.Contacts,
	}
	self.Self, self.Cluster, self.OwnsEntry = d.Self, d.Cluster, l.Joined || cfg.Joins
	self.Key, self.KeyFile = d.Key.Key, d.Key.Path
	self.Origin, self.Edited = cfg.origin(d, self.Expect), hostEdited(d, facts)
	if l.Edits.Standalone {
		self.Bind, self.Advertise = netip.Addr{}, "" // it stays on loopback
	}
	return l, nil
}

// copies implements peers.PathChooser.
type copies struct{ facts locate.Facts }

// Paths implements peers.PathChooser.
func (c copies) Paths(answer *peers.Peers) []string {
	if answer == nil {
		return c.facts.StandIns()
	}
	return c.facts.Copies()
}

// newSyncer returns a Syncer for the node's server, with the newest copy of its list.
func (cfg Config) newSyncer(facts locate.Facts, self *endpoint.Config) (*peers.Syncer, error) {
	if paths := facts.Copies(); facts.Named == "" && len(paths) > 0 {
		if dir := filepath.Dir(paths[len(paths)-1]); safefile.CheckLinks(dir) == nil {
			_ = self.Host.FS.MkdirAll(dir) // with the mode of a state directory; the Syncer reports a failure
		}
	}

	s, err := peers.NewSyncer(peers.SyncerConfig{
		URL:          facts.URL,
		APIKey:       facts.APIKey,
		APIKeySource: "$PEERS_SYNC_APIKEY",
		Token:        facts.Token,
		TokenSource:  "$PEERS_SYNC_TOKEN",
		Paths:        copies{facts},
		Client:       cfg.Client,
		Logger:       self.Log,
	})
	if err != nil { // only the URL can be wrong
		return nil, fmt.Errorf("kith: $PEERS_SYNC_URL: %w", err)
	}
	s.SetMembers(cfg.Members)
	return s, nil
}

// ask returns the list of the server, or its last good copy while the server is unavailable.
func ask(ctx context.Context, s *peers.Syncer) *locate.Served {
	err := s.Once(ctx)
	return &locate.Served{List: s.Current(), Err: err}
}

// observe gets the agreed list for an observer. Its own list, which may be nil, only provides
// contacts: the observer neither follows nor reports it.
func (cfg Config) observe(ctx context.Context, d locate.Decision, self *endpoint.Config) (Lists, error) {
	self.Key, self.KeyFile = d.Key.Key, d.Key.Path
	agreed, err := self.Observe(ctx, cfg.Contacts, d.List, cfg.JoinPort)
	if errors.Is(err, link.ErrWrongKey) && d.Key.Path != "" {
		err = fmt.Errorf("%w\nthis node has the key %s: name the cluster's key in $KITH_KEY_FILE", err, d.Key.Path)
	}
	if err != nil {
		return Lists{}, d.WithFault(err)
	}

	self.Origin = cfg.origin(d, self.Expect)
	d.List, d.Start, d.Fault, d.Searched = agreed, agreed, nil, nil
	return Lists{Decision: d, Joined: true}, nil
}

// Apply gives edits the first list of the node with this entry, and the file to write changes to.
func (l Lists) Apply(edits *peerlist.Reconciler, self *peers.Peer) error {
	edits.Describe(self, l.Edits)
	if l.Fault != nil {
		edits.StandIn(l.List)
	}
	if l.writeBack && l.Edits.Path != "" && l.Edits.Syncer == nil {
		edits.WriteBack(l.Edits.Path)
	}

	if !l.Joined && !l.Discovered {
		return edits.Edit(l.List)
	}

	if l.Edits.Path == "" {
		edits.StartWithoutList(l.seeds, l.Away)
	}
	if l.Joined {
		return edits.Adopt(l.List)
	}

	// The list is the base already, and stays marked as discovered until the cluster exists.
	if l.Edits.Path != "" {
		if err := l.List.Dump(l.Edits.Path); err != nil {
			return fmt.Errorf("kith: %w", err)
		}
	}
	return edits.Edit(l.List)
}
