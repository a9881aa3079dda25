package raftnode

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/net/link"
)

// If two nodes run as the same member, they have copies of the same state directory. The node that
// started later must not use its copy (S3). Neither node can know which has the original.

// copyTimeout limits the request to another node that uses this node's name.
const copyTimeout = 2 * time.Second

// errCopied returns the error for a node that has met another node with a different name, but the
// same Raft ID.
func errCopied(other link.Identity) error {
	return fmt.Errorf("%w: %s at %s runs as the same member and started first: this node's state directory was copied "+
		"to that machine, or is a copy of its own; empty the state directory of a cloned machine before its first start",
		outcome.ErrStateLost, other.Name, other.Addr)
}

// copiedError means that another node has both this node's name and its state.
type copiedError struct {
	text  string
	cause error
}

func (e *copiedError) Error() string { return e.text }
func (e *copiedError) Unwrap() error { return e.cause }

// ExplainName takes err, which says that the node at holder has this node's name. It returns an
// error that wraps err, and says whether that node also has this node's state. It blocks for two
// seconds at most.
func (n *Node) ExplainName(ctx context.Context, holder netip.AddrPort, err error) error {
	if n.cfg.Dir == "" || n.ClusterID() == "" {
		return err
	}
	if !n.isSameMember(ctx, holder) { // one of two copies may have returned as a new member
		return fmt.Errorf("%w; if one machine is a clone of the other, its state directory was copied too: empty %s on the one that you rename",
			err, n.cfg.Dir)
	}

	return &copiedError{cause: err, text: fmt.Sprintf(
		"the state directory of %[1]s was copied: the node at %[2]s runs with the same name and the same state as this one at %[3]s. "+
			"The cluster uses that node's state, and %[4]s here is outdated or a copy. "+
			"To keep both machines, empty %[4]s here, and start this node with another name (Config.Name, --name). "+
			"To keep only this machine as %[1]s, stop the node at %[2]s, empty both state directories, and start this node; "+
			"if %[1]s is the only voter, move that node's state directory here instead",
		n.cfg.Name, holder, n.link.Addr(), n.cfg.Dir)}
}

// isSameMember reports whether the node at addr runs as the same member as this node.
func (n *Node) isSameMember(ctx context.Context, addr netip.AddrPort) bool {
	ctx, cancel := n.cfg.Late.WithTimeout(ctx, copyTimeout, late.Handshake)
	defer cancel()

	// A probe would be refused, because of the name.
	conn, other, err := n.link.Dial(ctx, link.Call{Name: n.cfg.Name, Addr: addr.String(), Purpose: link.Bootstrap})
	if err != nil {
		return false
	}
	conn.Close()

	own := n.bootstrap.Identity()
	return own.Record != nil && other.ClusterID == own.Record.ClusterID && other.RaftID == own.RaftID
}
