package bootstrap

import "github.com/kith-go/kith/internal/raft/state/statepb"

// InitialState is the replicated state that the record describes. It is the same on all
// members, so it contains nothing of this node's own.
func (r *Record) InitialState() *statepb.Cluster {
	c := &statepb.Cluster{
		Id: r.ClusterID, Feature: max(r.Feature, 1), NextMember: uint64(len(r.Members)) + 1,
		Configuration: &statepb.Configuration{Index: 1},
	}
	for _, m := range r.Members {
		c.Members = append(c.Members, &statepb.Member{RaftId: m.RaftID, Name: m.Name, Pid: m.PID, Directory: m.Directory})
		c.Configuration.Voters = append(c.Configuration.Voters, m.RaftID)
	}
	return c
}
