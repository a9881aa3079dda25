package httpapi

import (
	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/kithtype"
)

// fleet returns what the node, whose status is s, knows about the others.
func (h *Handler) fleet(s kith.Status) health.Fleet {
	f := health.Fleet{List: h.node.Peers(), Members: h.node.Members(), Voters: health.Voters(s.Consensus)}
	if s.Consensus != nil {
		for _, o := range s.Consensus.Observers {
			f.Registered = append(f.Registered, kithtype.ConsensusObserver(o))
		}
	}
	return f
}
