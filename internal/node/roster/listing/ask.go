package listing

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/peers"
)

// anyMember returns the link.Call for another member that currently answers.
func (n Node) anyMember(ctx context.Context) (link.Call, error) {
	return callOf(n.Link.AnyMember(ctx, n.contacts()))
}

// anyNewcomer is anyMember for the listed nodes that belong to no cluster yet.
func (n Node) anyNewcomer(ctx context.Context) (link.Call, error) {
	return callOf(n.Link.AnyNode(ctx, n.contacts(), func(id link.Identity) bool {
		_, err := n.Peers().Get(id.Name)
		return err == nil && id.ClusterID == ""
	}))
}

// contacts returns the addresses from Config.Join, and the addresses of some peers.
func (n Node) contacts() []string {
	addrs, others := slices.Clone(n.JoinAddrs), n.others()
	for _, i := range rand.Perm(len(others))[:min(len(others), maxAddresses)] {
		p := others[i]
		addrs = append(addrs, p.ControlEndpoint())
		if seen := n.Link.Addresses().Latest(p.Name); seen.IsValid() {
			addrs = append(addrs, seen.String())
		}
	}
	return addrs
}

func callOf(name, addr string) (link.Call, error) {
	if name == "" {
		return link.Call{}, errNoMember
	}
	return link.Call{Name: name, Addr: addr, Purpose: link.Join}, nil
}

func (n Node) askPeer(ctx context.Context, peer *peers.Peer, request peerlist.JoinRequest) (peerlist.JoinReply, error) {
	return n.askMember(ctx, link.Call{Name: peer.Name, Addr: peer.ControlEndpoint(), Purpose: link.Join, Follow: true}, request)
}

// askMember is request with a time limit.
func (n Node) askMember(ctx context.Context, call link.Call, request peerlist.JoinRequest) (peerlist.JoinReply, error) {
	ctx, cancel := n.Late.WithTimeout(ctx, 2*JoinTimeout, late.Question+peerlist.JoinHops)
	defer cancel()
	return n.request(ctx, call, request)
}

// request sends a request to a member that understands it, and returns the reply.
func (n Node) request(ctx context.Context, call link.Call, request peerlist.JoinRequest) (reply peerlist.JoinReply, err error) {
	conn, id, err := n.Link.Dial(ctx, call)
	if err != nil {
		return reply, err
	}
	defer conn.Close()

	// Another cluster's list may have the same names.
	if request.IfListed && id.ClusterID != n.Cluster.ClusterID() {
		return reply, fmt.Errorf("%s at %s is not a member of this cluster", id.Name, call.Addr)
	}

	question, _ := json.Marshal(request) // cannot fail: only numbers and text
	answer, err := link.Exchange(ctx, conn, question)
	if err != nil {
		return reply, &link.PeerError{Name: call.Name, Addr: call.Addr, Err: err}
	}
	err = json.Unmarshal(answer, &reply)
	return reply, err
}

// errorOf returns err, else the rejection in reply, else nil.
func errorOf(reply peerlist.JoinReply, err error) error {
	if err == nil && reply.Error != "" {
		return errors.New(reply.Error)
	}
	return err
}
