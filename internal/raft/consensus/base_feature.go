package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/sockerr"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// This release needs state.BaseFeature for its commands. Old stored data has a lower level, and so
// has a cluster that still runs a node of an old release. The level changes through the log, because
// it decides what later entries do. That would halt the old node, so the new node halts instead (S9).

const (
	// baseReadTimeout is how long a node waits for the cluster's present level, before it looks for old
	// nodes. It gets no answer while an old node leads.
	baseReadTimeout = 3 * time.Second
	// basePatience is how long the raise waits for a node that may run, but does not say its level: its
	// host has accepted the probe, or its name does not resolve.
	basePatience = 20 * time.Second
)

// FirstFeature returns the feature level that the cluster had when HasState became true, and 0
// before that. It does not block.
func (c *core) FirstFeature() uint64 { return c.firstFeature.Load() }

// awaitBase blocks until the cluster has state.BaseFeature. Its errors are those of Propose, with the
// outcome NotDone.
func (c *core) awaitBase(ctx context.Context) error {
	if c.Feature() >= state.BaseFeature {
		return nil
	}
	return c.wait(ctx, c.atBase)
}

// checkBase begins to raise the cluster to state.BaseFeature, if it is below. It is called once, when
// the replica has its state.
func (c *core) checkBase() {
	c.firstFeature.Store(c.Feature())
	if c.Feature() >= state.BaseFeature {
		close(c.atBase)
		return
	}
	c.spawn(c.raiseToBase)
}

// raiseToBase blocks until the cluster has state.BaseFeature, or the replica has ended. A node
// that is down delays it by one dial. If an old node answers, it halts this replica.
func (c *core) raiseToBase() {
	backoff := retry.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
	mayRun := make(map[string]bool)
	for began := time.Now(); ; {
		c.tryRaiseToBase(mayRun, time.Since(began) < basePatience)
		if c.Feature() >= state.BaseFeature {
			close(c.atBase)
			return
		}
		if !backoff.Sleep(c.ctx) {
			return
		}
	}
}

func (c *core) tryRaiseToBase(mayRun map[string]bool, patient bool) {
	// The level may have risen while this node was down. A leader that it follows is no old node, so
	// the node catches up first, however long that takes.
	ctx, cancel := context.WithTimeout(c.ctx, c.allowWrite(baseReadTimeout))
	defer cancel()
	isCurrent := c.Barrier(ctx) == nil
	if c.Feature() >= state.BaseFeature || !isCurrent && c.knownLeader.Load() != raft.None {
		return
	}

	switch old := c.findOldNodes(mayRun); {
	case c.Feature() >= state.BaseFeature:
	case len(old) > 0:
		c.fail(&HaltError{fmt.Errorf("it cannot work with %s, whose release is older than %s: %s; "+
			"this node's state is intact, so it can go back to its former release",
			phrase.List(old), state.BaseRelease, link.UpgradeAdvice)})
	case isCurrent && !(len(mayRun) > 0 && patient):
		c.proposeFeature(state.BaseFeature)
	}
}

// findOldNodes probes all other members and observers, and returns the sorted names of those that are
// below state.BaseFeature. It adds to mayRun the nodes that have neither answered nor look stopped. Only
// an answer removes one, because the probes of a busy node fail in many ways. It blocks as long as one dial.
func (c *core) findOldNodes(mayRun map[string]bool) (old []string) {
	type node struct {
		member *statepb.Member
		addr   string // "" for a member's present address
		err    error
	}
	var nodes []*node
	c.View(func(m *state.Machine) {
		for _, member := range m.Cluster().GetMembers() {
			if member.GetRaftId() != c.id {
				nodes = append(nodes, &node{member: member})
			}
		}
		for _, o := range m.Observers() {
			nodes = append(nodes, &node{member: &statepb.Member{Name: o.GetName()}, addr: o.GetAddr()})
		}
	})

	var probes sync.WaitGroup
	for _, n := range nodes {
		probes.Go(func() { _, _, n.err = c.cfg.Dial(c.ctx, n.member, n.addr, link.Probe) })
	}
	probes.Wait()

	for _, n := range nodes {
		_, unresolved := errors.AsType[*net.DNSError](n.err)
		switch {
		case n.err == nil:
			delete(mayRun, n.member.GetName())
		case errors.Is(n.err, link.ErrOldRelease):
			old = append(old, n.member.GetName())
		case unresolved, errors.Is(n.err, link.ErrStalled), errors.Is(n.err, io.ErrUnexpectedEOF), sockerr.Reset(n.err):
			mayRun[n.member.GetName()] = true
		}
	}
	slices.Sort(old)
	return slices.Compact(old)
}
