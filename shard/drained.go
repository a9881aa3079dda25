package shard

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
)

// drainedNodes returns the names of the nodes that are drained.
func drainedNodes(m *state.Machine) map[string]bool {
	nodes := make(map[string]bool)
	for item := range m.Range(state.DrainedPrefix, "") {
		nodes[strings.TrimPrefix(item.Key, state.DrainedPrefix)] = true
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
	err := m.replica.View(func(machine *state.Machine) { known = machine.KnowsNode(node) || drainedNodes(machine)[node] })
	if err != nil {
		return notDone(op, node, err)
	}
	if !known {
		return notDone(op, node, fmt.Errorf("%w: the cluster has no node with this name", ErrInvalid))
	}

	if keys := kv.NewStore(m.replica); drained {
		_, err = keys.Set(ctx, state.DrainedPrefix+node, nil)
	} else {
		_, err = keys.Delete(ctx, state.DrainedPrefix+node)
	}
	return outcome.With(op, node, err, outcome.Unknown)
}

// Drained returns the names of the nodes that are drained, sorted. Applications call
// Node.DrainedNodes.
func (m *Manager) Drained() (nodes []string, err error) {
	err = m.replica.View(func(machine *state.Machine) { nodes = slices.Sorted(maps.Keys(drainedNodes(machine))) })
	return nodes, notDone("list drained nodes", "", err)
}
