package listing

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
)

// CheckAddress asks peers to dial this node's control address until one succeeds, or ctx ends.
// Meanwhile AddressProblem reports their failures. The node would not notice them otherwise, because
// its own connections work.
func (m *Mover) CheckAddress(ctx context.Context) {
	backoff := retry.Backoff{Min: time.Second, Max: 10 * time.Second}
	silent := false

	for backoff.Sleep(ctx) {
		others := m.node.others()
		if len(others) == 0 {
			continue
		}

		peer := others[rand.IntN(len(others))]
		reply, err := m.node.askPeer(ctx, peer, peerlist.JoinRequest{DialBack: true})
		switch {
		case err != nil: // that says nothing about this node's address
		case reply.Error == "":
			if m.unreachable.Swap(nil) != nil {
				m.node.Log.Info("members reach this node now", "addr", m.node.Link.Addr())
			}
			return
		case reply.Later && !silent: // one timeout can be due to load
			silent = true
		default:
			m.reportAddress(peer.Name, reply.Error)
		}
	}
}

func (m *Mover) reportAddress(peer, cause string) {
	const remedy = "set Config.Advertise (--advertise) to an address that members reach, or open the port"

	problem := fmt.Sprintf("%s cannot reach this node at %s: %s; %s", peer, m.node.Link.Addr(), cause, remedy)
	if m.unreachable.Swap(&problem) == nil {
		m.node.Log.Warn("members cannot reach this node", "addr", m.node.Link.Addr(), "member", peer, "error", cause, "remedy", remedy)
	}
}

// AddressProblem describes why members do not reach this node, "" if they do or if that is unknown.
// It does not block.
func (m *Mover) AddressProblem() string {
	if problem := m.unreachable.Load(); problem != nil {
		return *problem
	}
	return ""
}
