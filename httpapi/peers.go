package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/kith-go/kith/internal/storage/textfile"
	"github.com/kith-go/kith/peers"
)

// maxPeer limits the entry of one peer in a request.
const maxPeer = 64 << 10

// editPeer serves /peers/{name}.
func (h *Handler) editPeer(w http.ResponseWriter, r *http.Request) error {
	query := parse(r, "timeout")
	ctx, err := query.context(r)
	if err != nil {
		return err
	}
	name, p := keyOf(r), new(peers.Peer)
	if r.Method == http.MethodPut {
		body, err := h.readBody(w, r, query, maxPeer)
		if err != nil {
			return err
		}
		if err := decodePeer(body, p); err != nil {
			return invalid("%w", err)
		}
	}
	var edited *peers.Peers
	err = h.node.EditPeers(ctx, func(list *peers.Peers) error {
		edited = list
		if r.Method == http.MethodPut {
			return setPeer(list, name, p)
		}
		if _, removed := list.Get(name); removed != nil {
			return nil
		}
		return list.Remove(name)
	})
	if faults, ok := errors.AsType[*peers.InvalidError](err); ok {
		return invalid("%w", faults)
	}
	if err != nil {
		return err
	}
	s := h.node.Status()
	return reply(w, Peers{PeersSource{Path: s.PeersPath, Loaded: s.PeersLoaded}, edited})
}

// decodePeer reads the body of a request into p.
func decodePeer(body []byte, p *peers.Peer) error {
	text, err := textfile.Decode(body)
	if err != nil {
		return err
	}
	if err := textfile.CheckJSON(text, "aws_instance"); err != nil {
		return err
	}
	return json.Unmarshal(text, p)
}

// setPeer replaces the peer called name with p, or adds p if that is its name. Repeated, it changes nothing.
func setPeer(list *peers.Peers, name string, p *peers.Peer) error {
	_, missing := list.Get(p.Name)
	if name != p.Name {
		if err := list.Remove(name); err != nil && missing != nil {
			return err
		}
	}
	if missing != nil {
		return list.Add(p)
	}
	return list.Update(p.Name, func(old *peers.Peer) { *old = *p })
}

// Explanation is the reply to GET /explain.
type Explanation struct {
	Peers []PeerExplanation `json:"peers"`
	// Conflicts are edits of this node's peers file that were not applied.
	Conflicts []string `json:"conflicts"`
	// Leader is the name of the leader, "" if there is none. Pending says what the leader waits for; other nodes do not know that.
	Leader  string   `json:"leader"`
	Pending []string `json:"pending"`
}

// explain serves /explain.
func (h *Handler) explain(w http.ResponseWriter, _ *http.Request) error {
	s := h.node.Status()
	e := Explanation{Peers: explainPeers(h.node), Conflicts: orEmpty(s.PeersConflicts), Pending: []string{}}
	if s.Consensus != nil {
		e.Leader, e.Pending = s.Consensus.Leader, orEmpty(s.Consensus.Pending)
	}
	return reply(w, e)
}

// ExplainPeers returns what the agent knows about each peer: the listed ones, and others that gossip or consensus know.
func (c *Client) ExplainPeers(ctx context.Context) (e Explanation, err error) {
	_, err = c.decode(ctx, clientRequest{op: "explain peers", path: "/explain"}, &e)
	return e, err
}

// SetPeer replaces the peer called name with p in the list of the whole cluster, or adds p if that is its name, and returns the list; see
// [kith.Node.EditPeers]. A node with another name gets the vote of the former one when it has caught up.
func (c *Client) SetPeer(ctx context.Context, name string, p *peers.Peer) (list Peers, err error) {
	body, err := json.Marshal(p)
	if err != nil {
		return list, fmt.Errorf("httpapi: %w", err)
	}
	_, err = c.decode(ctx, clientRequest{op: "set peer", name: p.Name, method: http.MethodPut, path: namePath("/peers/", name), body: body, repeatable: true}, &list)
	return list, err
}

// RemovePeer removes a peer from the list of the whole cluster, if it is there, and returns the list; see [kith.Node.EditPeers].
func (c *Client) RemovePeer(ctx context.Context, name string) (list Peers, err error) {
	_, err = c.decode(ctx, clientRequest{op: "remove peer", name: name, method: http.MethodDelete, path: namePath("/peers/", name), repeatable: true}, &list)
	return list, err
}
