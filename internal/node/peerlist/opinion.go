package peerlist

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/peers"
)

// opinionTimeout is how long a node waits for the opinions of others.
const opinionTimeout = 2 * time.Second

// Opinion is what a node's own list says about the agreed one. The zero value is that of a node
// without a list of its own, and of releases before 0.6.0.
type Opinion struct {
	// FromServer means that a server has answered the node's last request.
	FromServer bool `json:"from_server,omitempty"`
	// Omits are the agreed peers that its file lacks, or whose omission by the server has lasted.
	Omits []string `json:"omits,omitempty"`
	// Dropped are the agreed peers that its server has listed, and omits now.
	Dropped []string `json:"dropped,omitempty"`

	// Compared means that Differs has the peers that the server's last answer, a recent one, adds,
	// omits or moves. Releases before 0.8.0 send neither.
	Compared bool     `json:"compared,omitempty"`
	Differs  []string `json:"differs,omitempty"`
}

func (o *Opinion) omits(name string) bool { return o != nil && slices.Contains(o.Omits, name) }

// serverLists reports whether the node's server may still list a peer.
func (o *Opinion) serverLists(name string) bool { return o != nil && o.FromServer && !o.omits(name) }

// Opinion returns this node's opinion. It does not block.
func (r *Reconciler) Opinion() Opinion {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.agreed == nil {
		return Opinion{}
	}

	var o Opinion
	if r.server != nil {
		var latest answer
		latest, o.FromServer = r.latestAnswer()
		if time.Since(latest.at) < overdueTime { // also during a short outage, in which only a cache may answer
			o.Compared, o.Differs = true, placedOtherwise(r.agreed, latest.list)
		}
	}
	for _, p := range r.agreed.Diff(r.edited).Removed {
		if r.server == nil || o.FromServer && r.compared.differences[p.Name].lasts() {
			o.Omits = append(o.Omits, p.Name)
		}
		if slices.Contains(r.compared.served, p.Name) {
			o.Dropped = append(o.Dropped, p.Name)
		}
	}
	return o
}

// placedOtherwise returns the peers that only one of two lists has, or that are not in the same place, sorted.
func placedOtherwise(a, b *peers.Peers) []string {
	inA, inB := ByName(a), ByName(b)
	return filter(sortedSet(namesOf(a), namesOf(b)), func(name string) bool { return !samePlace(inA[name], inB[name]) })
}

// askOpinions replaces the opinions by the present ones of the nodes in m.ask.
func (r *Reconciler) askOpinions(ctx context.Context, m merger) {
	ctx, cancel := late.From(ctx).WithTimeout(ctx, opinionTimeout, late.Question)
	defer cancel()

	listed, answers := ByName(m.agreed), make([]*Opinion, len(m.ask))
	var asking sync.WaitGroup
	for i, name := range m.ask {
		if name == r.name {
			answers[i] = new(r.Opinion())
		} else if p := listed[name]; p != nil {
			asking.Go(func() { answers[i] = r.cluster.AskOpinion(ctx, p) })
		}
	}
	asking.Wait()

	r.mu.Lock()
	defer r.mu.Unlock()
	r.opinions = make(map[string]*Opinion)
	for i, name := range m.ask {
		r.opinions[name] = answers[i]
		if answers[i] != nil && r.server != nil {
			r.compared.served = sortedSet(r.compared.served, answers[i].Dropped)
		}
	}
}
