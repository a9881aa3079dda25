package startlist

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/node/roster/discovery"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/node/setup/endpoint"
	"github.com/kith-go/kith/internal/node/setup/locate"
	"github.com/kith-go/kith/internal/raft/recovery"
	"github.com/kith-go/kith/peers"
)

// isEmpty reports whether a run has neither belonged to a cluster nor had a list of another origin
// than discovery.
func isEmpty(run locate.Run) bool {
	return run.ClusterID == "" && (run.Base.Read == nil || run.Base.Discovered)
}

// discoverOrJoin gets the list of a node that has none. discovered means that the list comes from
// the expected nodes, and not from a cluster.
func (cfg Config) discoverOrJoin(ctx context.Context, facts locate.Facts, d locate.Decision, self *endpoint.Config) (_ *locate.Joined, discovered bool, _ error) {
	self.Key = d.Key.Key
	if i := slices.IndexFunc(d.Restored, cfg.hasOwnPort); i >= 0 {
		d.Former = d.Restored[i] // the first member of a restored cluster waits for no other node
	}

	if self.Expect > 0 && !cfg.NoBootstrap && isEmpty(d.Former) {
		own := &locate.Joined{Name: cmp.Or(self.Name, d.Former.Name, self.Host.Name), Cluster: self.Cluster, Dir: self.Dir}
		result, err := cfg.discover(ctx, facts, d.Former, own, self)
		if err != nil || !result.Exists {
			return own, true, err
		}

		// The cluster may need this node's vote, if the node has recorded a list meanwhile.
		if d, err = locate.Resolve(facts.Refresh(self.Host.FS), self.Host.FS); err != nil {
			return nil, false, err
		}
	}

	// The seeds lead only to their own port. Another node of this machine may have that, even if it is stopped.
	neighbor := func(run locate.Run) bool { return run.Dir != d.Former.Dir && run.ClusterID != "" }
	self.KeepPort = self.Expect > 0 && !slices.ContainsFunc(facts.Runs, neighbor)
	if self.KeepPort && cfg.NoBootstrap { // discovery has not listened there
		port, _ := endpoint.SeedPort(cfg.JoinPort, cfg.Contacts) // Start has checked it
		self.KeepPort = self.IsControlPortFree(ctx, port)
	}

	if err := checkRestoredName(self.Host.FS, d.Former.Dir, cmp.Or(self.Name, d.Former.Name, self.Host.Name)); err != nil {
		self.Log.Warn("cannot start the restored cluster", "error", err)
	}

	list, err := self.Join(ctx, cfg.Contacts, cfg.JoinPort, d.Former)
	return &locate.Joined{List: list, Name: self.Name, Cluster: self.Cluster, Dir: self.Dir}, false, err
}

// mayBeCopy reports whether the node must not dial the addresses of its last run. A node that writes
// a peers file is exempt, because the file would get the placeholders.
func (cfg Config) mayBeCopy(former locate.Run, self *endpoint.Config) bool {
	return !cfg.WritePeers && former.Base.MayBeCopy(former.Name, self.JoinHost(), self.Host.Addresses, cfg.Contacts)
}

// hasOwnPort reports whether the entry of a run has the port that the node's settings lead to.
func (cfg Config) hasOwnPort(run locate.Run) bool {
	port, err := endpoint.SeedPort(cfg.JoinPort, cfg.Contacts)
	entry := run.Entry(run.Name)
	return err == nil && entry != nil && entry.Port == port
}

// discover looks for the expected nodes, and sets own.List to what it records.
func (cfg Config) discover(ctx context.Context, facts locate.Facts, former locate.Run, own *locate.Joined, self *endpoint.Config) (discovery.Result, error) {
	port, _ := endpoint.SeedPort(cfg.JoinPort, cfg.Contacts) // Start has checked it
	report := discovery.Report{Self: &peers.Peer{Name: own.Name, PID: self.PID, Port: port}, Expect: self.Expect}
	if former.Entry(own.Name) != nil {
		report.Set = discovery.SetOf(former.Base.Read)
	}

	return self.Discover(ctx, discovery.Config{
		Contacts: cfg.Contacts,
		Report:   report,
		Record: func(list *peers.Peers) error {
			own.List, facts.Joined = list, own
			return record(facts.Refresh(self.Host.FS), self)
		},
	})
}

// checkRestoredName returns an error if dir has a restore whose own list lacks the node. The
// restored cluster would keep that list, and admit none of the discovered nodes.
func checkRestoredName(files disk.FS, dir, name string) error {
	if dir == "" || recovery.Inspect(files, dir).Kind != recovery.Restored {
		return nil
	}

	base, _ := peerlist.LoadBase(files, dir) // the node can do without a damaged one
	if _, err := base.Read.Get(name); base.Read == nil || err == nil {
		return nil
	}
	return fmt.Errorf("%s has a restore, and the backup's peers list does not have %s: "+
		"list the new nodes in a peers file, and start them with that file in $PEERS_PATH", dir, name)
}

// record saves facts.Joined in the state directory that the node has with that list.
func record(facts locate.Facts, self *endpoint.Config) error {
	d, err := locate.Resolve(facts, self.Host.FS)
	if err = cmp.Or(err, d.DirErr); err != nil {
		return err
	}
	for _, run := range facts.Runs {
		if run.Dir == d.Dir.Path && !isEmpty(run) {
			return fmt.Errorf("%s has the state of an earlier run: name it with Config.Dir (--dir), or move it away", run.Dir)
		}
	}

	if err := checkRestoredName(self.Host.FS, d.Dir.Path, d.Owner.Name); err != nil && len(d.List.Peers) > 1 {
		return err
	}

	lock, err := self.OpenStateDir(d.Dir.Path, d.Owner)
	if err != nil {
		return err
	}
	defer lock.Close()
	return peerlist.Base{Read: d.List, Discovered: true}.Save(self.Host.FS, d.Dir.Path)
}
