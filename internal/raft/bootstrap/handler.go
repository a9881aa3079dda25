package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// Answer answers a request of the node with the given name. It blocks for the disk or for Config.Admit, until ctx ends
// at the latest. It also answers invalid requests.
func (b *Bootstrapper) Answer(ctx context.Context, from string, request []byte) []byte {
	response := message{Version: protocolVersion}
	response.Kind, response.Text = b.handle(ctx, from, request, &response.RaftID)
	response.From = b.fullReport()
	return response.encode()
}

// handle returns how to answer a request, and sets raftID if it has admitted a member.
func (b *Bootstrapper) handle(ctx context.Context, from string, body []byte, raftID *uint64) (kind, string) {
	m, err := decodeMessage(body)
	if err != nil {
		return refused, err.Error()
	}
	if m.From.Name != from {
		return refused, fmt.Sprintf("the request names %q as its sender and came from %q", m.From.Name, from)
	}
	b.keepCallerList(m.From)
	if b.keep(m.From) {
		wakeup.Signal(b.news)
	}
	self := b.report()
	switch {
	case m.Kind == hello:
		return granted, ""
	case m.To != self.Name || m.ToDirectory != self.Directory:
		return refused, "the request is for another node, or for a former state directory of this one"
	case m.Record == nil:
		return refused, "the request has no record"
	case m.Kind == promise:
		return b.handlePromise(ctx, m)
	case m.Kind == commit:
		if !self.Record.Same(m.Record) && !b.install(ctx, m.Record) {
			return refused, "it has not promised that record"
		}
		return granted, ""
	case m.Kind == admit:
		return b.handleAdmit(ctx, self.Record, m, raftID)
	}
	return refused, "unknown request"
}

func (b *Bootstrapper) handlePromise(ctx context.Context, m message) (kind, string) {
	b.mu.Lock()
	reports := maps.Clone(b.reports)
	b.mu.Unlock()
	var text string
	_, err := b.update(ctx, func(id Identity, p plan) (Identity, bool) {
		text = objection(id, p, reports, m)
		if text == "" && id.free() && b.report().Failed {
			text = "it must not form a cluster"
		}
		ok := text == "" && id.free()
		id.Promise = m.Record
		return id, ok
	})
	switch {
	case err != nil:
		return later, err.Error()
	case text != "":
		return refused, text
	}
	return granted, ""
}

// objection returns why this node refuses the promise that m asks for. It returns "" if the node
// can make the promise, or has already made it.
//
// The sender has promised the record. While a voter of this node's plan has promised it, no other
// record from that plan can be completed. So this node can promise the record even if the plan has
// changed since the record was created.
func objection(id Identity, p plan, reports map[string]report, m message) string {
	_, self := m.Record.Member(id.Name)
	_, sender := m.Record.Member(m.From.Name)
	switch {
	case id.Record.Same(m.Record) || id.Promise.Same(m.Record):
		return ""
	case id.Record != nil:
		return fmt.Sprintf("it belongs to cluster %s", id.Record.ClusterID)
	case id.Promise != nil:
		return fmt.Sprintf("it has promised to form cluster %s", id.Promise.ClusterID)
	case id.lost != nil:
		return "it has lost its state"
	case id.Seen != "":
		return fmt.Sprintf("it has met cluster %s", id.Seen)
	case !self || !sender:
		return "the record does not include both nodes"
	case !slices.ContainsFunc(p.voters(), func(v Peer) bool { return v.Name == m.From.Name || reports[v.Name].Promise.Same(m.Record) }):
		return fmt.Sprintf("%s is not a voter in its peers list", m.From.Name)
	}
	return ""
}

// handleAdmit makes the sender a member (S3).
func (b *Bootstrapper) handleAdmit(ctx context.Context, cluster *Record, m message, raftID *uint64) (kind, string) {
	if !cluster.Same(m.Record) {
		return refused, "it does not belong to that cluster"
	}
	peer, ok := m.From.Plan.peer(m.From.Name)
	if !ok {
		return refused, "the request does not contain the sender's PID"
	}
	ctx, cancel := late.From(ctx).WithTimeout(ctx, admitTimeout, 2*late.Commit)
	defer cancel()
	id, err := b.cfg.Admit(ctx, m.From.Name, peer.PID, m.From.Directory)
	switch {
	case errors.Is(err, ErrNotMember):
		return notListed, fmt.Sprintf("the cluster's peers list does not have %s: add it to the peers files of the voters, "+
			"or run `kith peers add`; with $PEERS_SYNC_URL, add it on that server", m.From.Name)
	case err != nil:
		return later, err.Error()
	}
	*raftID = id
	return granted, ""
}
