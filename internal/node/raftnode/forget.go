package raftnode

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/peers"
)

// ForgetPeers runs until ctx ends. While this node leads, it removes from the agreed list the peers
// that have been down for the given duration. It never removes voters, because the cluster would
// then tolerate fewer failures.
func (n *Node) ForgetPeers(ctx context.Context, after time.Duration) {
	ticker := time.NewTicker(min(after/10, time.Minute))
	defer ticker.Stop()
	gone := make(map[string]time.Time) // since when, as this leader knows
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if n.Status().State != "leader" {
			clear(gone)
			continue
		}
		stays := staying(n.ListState(), n.cfg.Alive)
		for _, name := range expired(gone, n.cfg.Peers(), stays, time.Now().Add(-after)) {
			n.forget(ctx, name, after)
		}
	}
}

// staying returns a function that reports whether a listed peer votes or runs. A renamed member does that
// under its former name until it restarts.
func staying(s peerlist.Replicated, alive func(name string) bool) func(name string) bool {
	isNeeded := func(name string) bool { return slices.Contains(s.Voters, name) || alive(name) }
	renamed := make(map[string]bool)
	for former, name := range s.Renamed {
		renamed[name] = isNeeded(former)
	}
	return func(name string) bool { return renamed[name] || isNeeded(name) }
}

// expired returns the listed peers that have been gone since before limit, and updates gone.
func expired(gone map[string]time.Time, list *peers.Peers, stays func(name string) bool, limit time.Time) (names []string) {
	maps.DeleteFunc(gone, func(name string, _ time.Time) bool {
		_, err := list.Get(name)
		return err != nil || stays(name)
	})
	for _, p := range list.Sorted() {
		since, known := gone[p.Name]
		switch {
		case stays(p.Name):
		case !known:
			gone[p.Name] = time.Now()
		case !since.After(limit):
			names = append(names, p.Name)
		}
	}
	return names
}

func (n *Node) forget(ctx context.Context, name string, after time.Duration) {
	ctx, cancel := n.cfg.Late.WithTimeout(ctx, 10*time.Second, 2*late.Commit)
	defer cancel()
	_, err := n.EditPeers(ctx, func(agreed *peers.Peers) (*peers.Peers, error) {
		list := agreed.Clone()
		return list, list.Remove(name)
	})
	if err == nil {
		n.log.Warn("removed a peer from the list that has been gone for too long", "peer", name, "after", after)
	} else if !errors.Is(err, peers.ErrNotFound) {
		n.log.Info("cannot remove a peer that is gone", "peer", name, "error", err)
	}
}
