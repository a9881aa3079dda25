package raftnode

import (
	"fmt"

	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/consensus"
)

// followStrangers handles dials from members of other clusters, if this node has formed its cluster
// alone. It runs until the node is closed.
func (n *Node) followStrangers() {
	for {
		select {
		case dial := <-n.strangers:
			n.yieldTo(dial)
		case <-n.running.Done():
			return
		}
	}
}

// yieldTo halts this node if it has formed a cluster alone, is still its only voter, and an older
// cluster lists it (S1).
func (n *Node) yieldTo(dial bootstrap.Event) {
	own, replica, member := n.bootstrap.Identity(), n.current(), n.currentRun()
	if !own.Alone || replica == nil || !replica.IsOnlyVoter() || dial.ClusterID == own.Record.ClusterID {
		return
	}
	if !n.bootstrap.Yields(n.running, dial) {
		return
	}

	if err := n.bootstrap.Supersede(n.running, dial.ClusterID); err != nil {
		n.log.Error("cannot record the older cluster in the state directory", "dir", n.cfg.Dir, "error", err)
	}
	member.end(n.superseded(own.Record.ClusterID, dial.ClusterID))
}

func (n *Node) superseded(own, older string) error {
	remedy := fmt.Sprintf("its state is intact: to join the older cluster, stop this node, move %s away, and start it; "+
		"to keep its own, stop the nodes of the older one and run `kith recover --dir %[1]s`", n.cfg.Dir)
	if n.cfg.Dir == "" {
		remedy = "to join the older cluster, restart this node with that cluster's peers list or with Config.Join (--join)"
	}
	return &consensus.HaltError{Err: fmt.Errorf("it has formed cluster %s alone, and the older cluster %s lists it; %s", own, older, remedy)}
}
