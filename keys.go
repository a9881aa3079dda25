package kith

import (
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/kv"
)

// newStore returns the keys of r. Values that its followers reject are problems of this node.
func (n *Node) newStore(r replica.Replica) *kv.Store {
	return kv.NewStore(replica.Reporting{Replica: r, AddProblems: n.AddProblems})
}
