package bootstrap

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/listdiff"
)

// WarnAfter is how long a node waits at its start for other nodes, or for DNS, before it logs a
// warning. Machines and their DNS records appear some seconds apart.
const WarnAfter = 20 * time.Second

// Phase is how far the bootstrap of a node has come.
type Phase string

const (
	// Waiting nodes wait for other voters and have promised nothing.
	Waiting Phase = "waiting"
	// Promised nodes have promised a record that is not known to be committed.
	Promised Phase = "promised"
	// Joining nodes ask a member of an existing cluster to admit them.
	Joining Phase = "joining"
	// Joined nodes are members of a cluster, whether they formed it or joined later.
	Joined Phase = "member"
	// NotMember nodes have not been admitted; see ErrNotMember.
	NotMember Phase = "not a member"
	// Lost nodes cannot use the state in their directory. They ask to be admitted as new members.
	Lost Phase = "lost"
	// Failed: the disk of the state directory failed.
	Failed Phase = "failed"
)

// State describes the bootstrap of a node.
type State struct {
	Phase Phase
	// ClusterID identifies the cluster that the node belongs to, has promised to form, or has met.
	ClusterID string
	// Waiting lists the peers that the node waits for. For a member it lists peers of other clusters.
	Waiting []Wait
	// OddLists are the peers lists that keep the cluster from forming. Waiting begins with their nodes. They
	// must not be changed.
	OddLists []listdiff.Odd
	// Err is nil, or wraps ErrNotMember, ErrConflict, an error of the disk, or why the state is lost.
	Err error
}

// Wait says why a node waits for a peer.
type Wait struct{ Name, Why string }

// String returns both fields.
func (w Wait) String() string { return w.Name + ": " + w.Why }

// String returns everything in one line.
func (s State) String() string {
	text := string(s.Phase)
	if s.ClusterID != "" {
		text += " (cluster " + s.ClusterID + ")"
	}
	if s.Err != nil {
		text += ": " + s.Err.Error()
	}
	for i, w := range s.Waiting {
		text += []string{": ", "; "}[min(i, 1)] + w.String()
	}
	return text
}

// State returns the present state. The caller owns it.
func (b *Bootstrapper) State() State {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stateLocked()
}

func (b *Bootstrapper) stateLocked() State {
	s := b.state
	s.Waiting = slices.Clone(s.Waiting)
	switch {
	case b.id.Record != nil:
		s = State{Phase: Joined, ClusterID: b.id.Record.ClusterID}
		for _, name := range slices.Sorted(maps.Keys(b.foreign)) {
			s.Err = ErrConflict
			s.Waiting = append(s.Waiting, Wait{name, fmt.Sprintf("belongs to cluster %s", b.foreign[name])})
		}
	case b.err != nil:
		s = State{Phase: Failed, Err: b.err}
	case b.id.lost != nil:
		s.Phase, s.Err = Lost, withLoss(b.id.lost, s.Err)
	case b.id.Promise != nil && s.Phase != Promised:
		s = State{Phase: Promised, ClusterID: b.id.Promise.ClusterID}
	case s.Phase == "":
		s.Phase = Waiting
	}
	if s.Err == nil {
		s.Err = b.diskErr
	}
	return s
}

// withLoss returns the error of a node that has lost its state and cannot return because of err, which may be nil.
func withLoss(lost, err error) error {
	if err == nil {
		return lost
	}
	return fmt.Errorf("%w; %w", lost, err)
}

// Met records the cluster that a peer belongs to according to its handshake, "" for none. A listed peer of another
// cluster is logged once, and is part of State until that changes.
func (b *Bootstrapper) Met(name, clusterID string) {
	b.mu.Lock()
	own, before := b.id.Record, b.foreign[name]
	foreign := own != nil && clusterID != "" && clusterID != own.ClusterID &&
		name != b.cfg.Name && b.plan.lists(name)
	if foreign {
		b.foreign[name] = clusterID
	} else {
		delete(b.foreign, name)
	}
	b.mu.Unlock()
	if foreign && before != clusterID {
		b.log.Error("a listed peer belongs to another cluster", "peer", name, "its_cluster_id", printable(clusterID), "cluster_id", own.ClusterID, "error", ErrConflict)
	}
}

// setState stores the state and logs it if it has changed, or once a minute.
func (b *Bootstrapper) setState(s State) {
	b.mu.Lock()
	b.state = s
	s = b.stateLocked()
	// Numbers, such as ports in error messages, differ each time.
	text := strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, s.String())
	due := text != b.logged || time.Since(b.logTime) >= time.Minute
	if due {
		b.logged, b.logTime = text, time.Now()
	}
	b.mu.Unlock()
	if !due {
		return
	}
	attrs := []any{"phase", s.Phase}
	for _, w := range s.Waiting {
		attrs = append(attrs, slog.String(w.Name, w.Why))
	}
	switch {
	case s.Err != nil:
		b.log.Warn("waiting to form or join a cluster", append(attrs, "error", s.Err)...)
	case len(s.OddLists) > 0:
		b.log.Warn("cannot form a cluster, because the peers lists differ", attrs...)
	default:
		b.log.Info("waiting to form or join a cluster", attrs...)
	}
}
