package kith

import (
	"context"
	"errors"
	"fmt"

	"github.com/kith-go/kith/internal/node/endpoint"
	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/peers"
)

// observe gets the agreed list for an observer. own is the list that it was given, with the error of
// reading it. That list only provides contacts: the observer neither follows nor proposes its edits.
func (n *Node) observe(ctx context.Context, self *endpoint.Config, own *peers.Peers, err error) (*peers.Peers, error) {
	missing := errors.Is(err, ErrNoPeers)
	if missing && n.cfg.Join == "" {
		return nil, fmt.Errorf("%w: an observer needs the address of a member: set Config.Join (kith agent --join), "+
			"or give it the peers file of the voters", ErrNoPeers)
	}
	if err != nil && !missing {
		return nil, err
	}

	files := n.peersFiles()
	if !missing {
		files = nil
	}
	if n.source.Path != "" {
		files = []string{n.source.Path}
	}

	n.source, n.joined = peerlist.Source{}, true
	return self.Observe(ctx, n.cfg.joinAddrs(), own, n.cfg.JoinPort, files)
}
