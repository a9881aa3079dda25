package raftnode

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/internal/retry"
	"github.com/kith-go/kith/peers"
)

// CheckAddress asks peers to dial this node's control address until one succeeds, or ctx ends.
// Meanwhile AddressProblem reports their failures. The node would not notice them otherwise, because
// its own connections work.
func (n *Node) CheckAddress(ctx context.Context) {
	backoff := retry.Backoff{Min: time.Second, Max: 10 * time.Second}
	tooOld := make(map[string]bool)
	silent := false

	for backoff.Sleep(ctx) {
		others := slices.DeleteFunc(n.others(), func(p *peers.Peer) bool { return tooOld[p.Name] })
		if len(others) == 0 {
			continue
		}

		peer := others[rand.IntN(len(others))]
		reply, err := n.askPeer(ctx, peer, peerlist.JoinRequest{DialBack: true})
		switch {
		case errors.Is(err, peerlist.ErrNoDialBack):
			tooOld[peer.Name] = true
		case err != nil: // that says nothing about this node's address
		case reply.Error == "":
			if n.unreachable.Swap(nil) != nil {
				n.log.Info("members reach this node now", "addr", n.link.Addr())
			}
			return
		case reply.Later && !silent: // one timeout can be due to load
			silent = true
		default:
			n.reportAddress(peer.Name, reply.Error)
		}
	}
}

// TryAddress asks a random peer whether it reaches this node's control port at an IP address. It
// blocks until that peer has tried, five seconds if nothing answers there. An error says nothing
// about the address.
func (n *Node) TryAddress(ctx context.Context, ip netip.Addr) (reached bool, err error) {
	others := n.others()
	if len(others) == 0 {
		return false, errors.New("there is no other peer")
	}
	peer := others[rand.IntN(len(others))]

	call := link.Call{Name: peer.Name, Addr: peer.ControlEndpoint(), Purpose: link.Join, Advertise: ip}
	reply, err := n.askMember(ctx, call, peerlist.JoinRequest{DialBack: true})
	return err == nil && reply.Error == "", err
}

func (n *Node) askPeer(ctx context.Context, peer *peers.Peer, request peerlist.JoinRequest) (peerlist.JoinReply, error) {
	return n.askMember(ctx, link.Call{Name: peer.Name, Addr: peer.ControlEndpoint(), Purpose: link.Join, Follow: true}, request)
}

// askMember is request with a time limit.
func (n *Node) askMember(ctx context.Context, call link.Call, request peerlist.JoinRequest) (peerlist.JoinReply, error) {
	ctx, cancel := n.cfg.Late.WithTimeout(ctx, 2*joinTimeout, late.Question+peerlist.JoinHops)
	defer cancel()
	return n.request(ctx, call, request)
}

func (n *Node) reportAddress(peer, cause string) {
	const remedy = "set Config.Advertise (kith agent --advertise) to an address that members reach, or open the port"

	problem := fmt.Sprintf("%s cannot reach this node at %s: %s; %s", peer, n.link.Addr(), cause, remedy)
	if n.unreachable.Swap(&problem) == nil {
		n.log.Warn("members cannot reach this node", "addr", n.link.Addr(), "member", peer, "error", cause, "remedy", remedy)
	}
}

// AddressProblem describes why members do not reach this node, "" if they do or if that is unknown.
// It does not block.
func (n *Node) AddressProblem() string {
	if problem := n.unreachable.Load(); problem != nil {
		return *problem
	}
	return ""
}

// dialBack tries the control address that the caller advertises. Later in the reply means that
// nothing has answered there. The probe is anonymous, because the address may be another cluster's.
func (n *Node) dialBack(ctx context.Context, hello link.Hello) peerlist.JoinReply {
	other, err := n.link.Identify(ctx, hello.Addr.String())
	switch {
	case other.Name == hello.Name && other.Incarnation == hello.Incarnation:
		return peerlist.JoinReply{}
	case other.Name != "":
		return peerlist.Reject(false, "another node, called %s, runs there", other.Name)
	}

	_, refused := errors.AsType[*link.Refusal](err)
	cause, _ := link.DescribeDialError(err)
	certain := refused || link.FailureOf(err) != link.FailureSilent && link.FailureOf(err) != link.FailureOther
	return peerlist.Reject(!certain, "%s", cause)
}
