package raftnode

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/peers"
)

// joinTimeout is how long a node that joins waits, at most.
const joinTimeout = 10 * time.Second

// answerJoin adds a node that has no peers list to the agreed one, and returns that. It blocks until a majority has agreed, or ctx ends.
func (n *Node) answerJoin(ctx context.Context, hello link.Hello, from net.Addr, question []byte) []byte {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	var request peerlist.JoinRequest
	reply := peerlist.Reject(false, "malformed request to join")
	if address, err := netip.ParseAddrPort(from.String()); err == nil && json.Unmarshal(question, &request) == nil {
		reply = n.join(ctx, hello.Name, address.Addr(), request)
	}
	answer, _ := json.Marshal(reply) // the list came from JSON
	return answer
}

func (n *Node) join(ctx context.Context, name string, from netip.Addr, request peerlist.JoinRequest) peerlist.JoinReply {
	replica := n.current()
	via, err := n.cfg.Peers().Get(n.cfg.Name)
	switch {
	case n.cfg.Dir == "": // the cluster would end with this process (S6)
		return peerlist.Reject(false, "%s keeps its state in memory, and a cluster must survive its restart: "+
			"start it with a state directory (Config.Dir, kith agent --dir), then join", n.cfg.Name)
	case err != nil:
		return peerlist.Reject(false, "%s was removed from the cluster: join through another member", n.cfg.Name)
	case replica == nil:
		return peerlist.Reject(true, "%s is not a member of a cluster yet", n.cfg.Name)
	case replica.Status().Leader == "":
		return peerlist.Reject(true, "the cluster of %s has no leader", n.cfg.Name)
	}
	added := false
	list, err := n.EditPeers(ctx, func(agreed *peers.Peers) (*peers.Peers, error) {
		list, err := request.Join(agreed, via, name, from)
		added = list != agreed
		return list, err
	})
	if err != nil {
		return peerlist.Reject(outcome.Of(err) == outcome.Unknown || errors.Is(err, outcome.ErrNoQuorum), "%v", err)
	}
	if added {
		n.log.Info("added a node to the peers list, at its own request", "name", name, "addr", from)
	}
	return peerlist.JoinReply{Peers: list}
}

// enlist asks a member to add this node to the agreed list, if it has addresses to join. A node that
// is removed while it runs stays removed.
func (n *Node) enlist(ctx context.Context, via string) (asked bool, err error) {
	if len(n.cfg.JoinAddrs) == 0 || n.served {
		return false, nil
	}

	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	for _, pid := range []uint32{n.cfg.PID, 0} { // another peer may have the PID by now
		if err = n.askToJoin(ctx, via, peerlist.JoinRequest{PID: pid, Port: n.cfg.Self.Port, ControlPort: n.cfg.Self.ControlPort}); err == nil {
			break
		}
	}
	return true, err
}

func (n *Node) askToJoin(ctx context.Context, via string, request peerlist.JoinRequest) error {
	addr, err := n.locate(via)
	if err != nil {
		return err
	}

	question, _ := json.Marshal(request) // numbers
	answer, _, err := n.link.Ask(ctx, link.Call{Name: via, Addr: addr, Purpose: link.Join}, question)
	if err != nil {
		return err
	}

	var reply peerlist.JoinReply
	if err := json.Unmarshal(answer, &reply); err != nil {
		return err
	}
	if reply.Error != "" {
		return errors.New(reply.Error)
	}
	return nil
}
