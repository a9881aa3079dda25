package raftnode

import (
	"encoding/json"
	"sync/atomic"

	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/peers"
)

// ListDecoder decodes the peers list of the replicated state. A node reads the list many times for
// each change, and most entries stay the same, so the decoder remembers the entries of one list. The
// zero value is ready, and safe for concurrent use.
type ListDecoder struct {
	known atomic.Value // map[string]*peers.Peer, by JSON text; never changed in place
}

// Decode returns the list in c. The result belongs to the caller.
func (d *ListDecoder) Decode(c *statepb.Cluster) *peers.Peers {
	list := new(peers.Peers)
	if len(c.GetInfo()) > 0 {
		_ = json.Unmarshal(c.GetInfo(), &list.Info) // written by ProposePeers
	}

	known, _ := d.known.Load().(map[string]*peers.Peer)
	next := make(map[string]*peers.Peer, len(c.GetPeers()))
	for _, entry := range c.GetPeers() {
		text := string(entry.GetEntry())
		p := known[text]
		if p == nil {
			p = new(peers.Peer)
			if json.Unmarshal(entry.GetEntry(), p) != nil {
				continue
			}
		}
		next[text] = p
		list.Peers = append(list.Peers, p.Clone())
	}
	d.known.Store(next)
	return list
}
