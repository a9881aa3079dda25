package startlist

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/node/setup/endpoint"
	"github.com/kith-go/kith/internal/node/setup/locate"
	"github.com/kith-go/kith/peers"
)

// origin decides whether the node's list dictates the addresses, or only records where nodes run.
func (cfg Config) origin(d locate.Decision, expect int) endpoint.Origin {
	switch {
	case d.Source == locate.FromMember || d.List == nil: // an observer may have no list
		return endpoint.Received
	case d.Source == locate.FromFile && cfg.WritePeers && expect > 0:
		return endpoint.Written
	}
	return endpoint.Stated
}

// lastRun returns the last run with the node's state directory, zero if there was none.
func lastRun(d locate.Decision, facts locate.Facts) locate.Run {
	if i := slices.IndexFunc(facts.Runs, func(run locate.Run) bool { return run.Dir == d.Dir.Path }); i >= 0 {
		return facts.Runs[i]
	}
	return locate.Run{}
}

// hostEdited reports whether the host in the node's entry has changed since the node last read or
// wrote the list.
func hostEdited(d locate.Decision, facts locate.Facts) bool {
	run := lastRun(d, facts)
	hasHost := func(list *peers.Peers) bool {
		p, err := list.Get(run.Name)
		return err == nil && peerlist.HasHost(p, d.Self.Host())
	}
	return run.Entry(run.Name) != nil && !hasHost(run.Base.Read)
}

// movedBeforeBootstrap reports whether the node has written its file from discovery, and has then
// changed its address before it became a member. There may be no cluster to correct the list, so
// the node must run discovery again.
func (cfg Config) movedBeforeBootstrap(d locate.Decision, facts locate.Facts, self *endpoint.Config) bool {
	if cfg.origin(d, self.Expect) != endpoint.Written || d.Fault != nil || d.DirErr != nil {
		return false
	}

	run := lastRun(d, facts)
	written := cfg.PeersPath != "" && run.Peers == d.Owner.Peers && run.Base.Discovered && isEmpty(run)
	unedited := peerlist.Same(run.Base.Read, d.List)
	ip, err := netip.ParseAddr(d.Self.IPAddr)
	left := err == nil && !ip.IsLoopback() && !slices.Contains(self.Host.Addresses, ip) && !peerlist.HasHost(d.Self, self.Advertise)
	return written && unedited && left
}

// removeWritten removes the file that the node has written to path. A symbolic link stays, as it does
// when the node writes.
func removeWritten(path string) error {
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	return os.Remove(target)
}
