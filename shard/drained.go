package shard

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
)

// drainedPrefix and the name of a node are the key that marks the node as drained. The value is
// empty. A key outlasts the workers of the node, and needs no help from it.
const drainedPrefix = "kith/drained/"

// drainedNodes returns the names of the nodes that are drained.
func drainedNodes(m *state.Machine) map[string]bool {
	nodes := make(map[string]bool)
	for item := range m.Range(drainedPrefix, "") {
		nodes[strings.TrimPrefix(item.Key, drainedPrefix)] = true
	}
	return nodes
}

// SetDrained marks a node as drained, or removes the mark. Applications call Node.DrainShards and
// Node.UndrainShards.
func (m *Manager) SetDrained(ctx context.Context, node string, drained bool) error {
	op := "undrain shards of"
	if drained {
		op = "drain shards of"
	}
	if err := checkName(node); err != nil {
		return notDone(op, node, err)
	}
	if err := m.replica.Barrier(ctx); err != nil {
		return notDone(op, node, err)
	}

	known := false
	if err := m.replica.View(func(machine *state.Machine) { known = knowsNode(machine, node) }); err != nil {
		return notDone(op, node, err)
	}
	if !known {
		return notDone(op, node, fmt.Errorf("%w: the cluster has no node with this name", ErrInvalid))
	}

	var err error
	if keys := kv.NewStore(m.replica); drained {
		_, err = keys.Set(ctx, drainedPrefix+node, nil)
	} else {
		_, err = keys.Delete(ctx, drainedPrefix+node)
	}
	return outcome.With(op, node, err, outcome.Unknown)
}

// knowsNode reports whether a node is listed, takes part in the cluster, or is drained.
func knowsNode(m *state.Machine, node string) bool {
	_, known := m.Get(drainedPrefix + node)
	for _, p := range m.Cluster().GetPeers() {
		known = known || p.GetName() == node
	}
	for _, member := range m.Cluster().GetMembers() {
		known = known || member.GetName() == node
	}
	for _, o := range m.Observers() {
		known = known || o.GetName() == node
	}
	return known
}

// Drained returns the names of the nodes that are drained, sorted. Applications call
// Node.DrainedNodes.
func (m *Manager) Drained() (nodes []string, err error) {
	err = m.replica.View(func(machine *state.Machine) { nodes = slices.Sorted(maps.Keys(drainedNodes(machine))) })
	return nodes, notDone("list drained nodes", "", err)
}
