package raftnode

import (
	"context"
	"errors"
	"fmt"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// ClusterIn returns the ID of the cluster that a member's state directory belongs to. It returns ""
// if the directory has no member's state, or cannot be read. It blocks on the disk.
func ClusterIn(fs disk.FS, dir string) string {
	id, _, err := bootstrap.InDirectory(fs, dir).Load()
	if err != nil || id.Record == nil {
		return ""
	}
	return id.Record.ClusterID
}

// admit makes another node a member, in the log, and returns its Raft ID (S3).
func (n *Node) admit(ctx context.Context, name string, pid uint32, directory string) (raftID uint64, err error) {
	replica := n.current()
	if replica == nil {
		return 0, errors.New("kith: this node has no replica")
	}
	if n.cfg.Dir == "" { // the cluster would end with this process (S6)
		return 0, errors.New("kith: this node keeps its state in memory and admits no others: restart it with the present peers list")
	}
	if _, revision := n.AgreedPeers(); revision == 0 {
		return 0, fmt.Errorf("kith: %w", errNoList)
	}
	result, err := replica.Propose(ctx, &statepb.Command{Op: &statepb.Command_Admit{
		Admit: &statepb.Admit{Name: name, Pid: pid, Directory: directory},
	}})
	switch {
	case err != nil:
		return 0, err
	case result.GetCode() == statepb.Result_OK:
		return result.GetMember(), nil
	case result.GetCode() == statepb.Result_NOT_LISTED:
		return 0, bootstrap.ErrNotMember
	}
	return 0, fmt.Errorf("the cluster does not admit %s: %v %s", name, result.GetCode(), result.GetDetail())
}

// Refuse returns the reason to refuse a handshake, or nil to accept it. A caller is refused if its
// release is too old for the cluster (S9), or if it asks for this node's peers list on behalf of
// another cluster. A member that has left the cluster is refused too; it may not know that it has
// left.
func (n *Node) Refuse(hello link.Hello) *link.Refusal {
	replica := n.current()
	if replica == nil || hello.Purpose == link.Probe {
		return nil
	}

	if err := checkFeature(replica, hello.Identity); err != nil {
		if hello.ClusterID != "" && hello.ClusterID != n.ClusterID() {
			// CodeTooOld would halt a node that its own cluster accepts.
			return &link.Refusal{Code: link.CodeOtherCluster, Text: err.Error()}
		}
		return &link.Refusal{Code: link.CodeTooOld, Text: err.Error()}
	}
	if hello.Purpose == link.Opinion && hello.ClusterID != "" && hello.ClusterID != n.ClusterID() { // it has dialled a reused address
		return &link.Refusal{Code: link.CodeOtherCluster, Text: n.cfg.Name + " belongs to another cluster"}
	}
	if (hello.Purpose == link.Raft || hello.Purpose == link.Snapshot) && replica.IsRemoved(hello.RaftID) {
		return &link.Refusal{Code: link.CodeRemoved, Text: fmt.Sprintf("member %d was removed from the cluster", hello.RaftID)}
	}
	return nil
}

// checkFeature returns an error if another node could not apply the log.
func checkFeature(replica *consensus.Replica, other link.Identity) error {
	supported, level := other.Feature, replica.Feature()
	if supported >= level {
		return nil
	}
	return fmt.Errorf("%s is too old for this cluster: it supports feature level %d, and the cluster has level %d; "+
		"install the release that the other nodes run", other.Name, supported, level)
}

// checkRefusal ends the run if err is a refusal that every member would repeat.
func (m memberRun) checkRefusal(err error) {
	refusal, ok := errors.AsType[*link.Refusal](err)
	switch {
	case !ok:
	case refusal.Code == link.CodeRemoved:
		m.end(outcome.ErrRemoved)
	case refusal.Code == link.CodeTooOld:
		m.end(&consensus.HaltError{Err: refusal})
	}
}
