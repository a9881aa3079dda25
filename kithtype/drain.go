package kithtype

import (
	"slices"
	"time"
)

// DrainCause says why a node drains. Later releases may add causes.
type DrainCause string

const (
	// DrainRemoval means that a command is removing the node.
	DrainRemoval DrainCause = "removal"
	// DrainOmission means that most peers lists omit the node, and its removal is due.
	DrainOmission DrainCause = "omission"
	// DrainMaintenance means that an operator has drained the node, with "kith drain" or Node.Drain.
	DrainMaintenance DrainCause = "maintenance"
	// DrainCheck means that a check of Node.RequireForWork fails, or has failed recently.
	DrainCheck DrainCause = "check"
)

// Drain describes a node that is the last choice for work. The zero value is a node that does not drain.
type Drain struct {
	// Node is the node's name.
	Node string `json:"node"`
	// Causes are in the order of the constants.
	Causes []DrainCause `json:"causes"`
	// Reason describes the causes in words.
	Reason string `json:"reason"`
	// Since is when the node began to drain, by its own clock. It is zero if the node has not
	// confirmed the drain, for example because it is down.
	Since time.Time `json:"since,omitzero"`
	// Checks are the names of the checks that make the node drain, sorted.
	Checks []string `json:"checks,omitempty"`
	// Shared means that the only cause is a check that most nodes fail. Only leaders move then,
	// because the few other nodes might not cope with all the work.
	Shared bool `json:"shared,omitempty"`
	// Work names what the node has yet to hand over or to finish, sorted, and shortened if there is
	// much. It omits work that no other node can take.
	Work []string `json:"work,omitempty"`
	// Removable means that the node is about to be removed, and that its work has ended or is out of time.
	Removable bool `json:"removable,omitempty"`
}

// Active reports whether the node drains.
func (d Drain) Active() bool { return len(d.Causes) > 0 }

// Has reports whether cause is among the causes.
func (d Drain) Has(cause DrainCause) bool { return slices.Contains(d.Causes, cause) }

// Leaves reports whether the node drains because it is about to be removed.
func (d Drain) Leaves() bool { return d.Has(DrainRemoval) || d.Has(DrainOmission) }

// Confirmed reports whether the node itself has said that it drains. Until then, Work is unknown.
func (d Drain) Confirmed() bool { return !d.Since.IsZero() }
