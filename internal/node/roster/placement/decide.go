package placement

import (
	"fmt"
	"slices"

	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/peers"
)

// Verdict says what becomes of a request.
type Verdict string

// The verdicts. The package's documentation says when each applies.
const (
	Stay     Verdict = "stay"      // no address changes
	Clone    Verdict = "clone"     // the entry belongs to another process, which runs
	List     Verdict = "list"      // the address is free
	Refuse   Verdict = "refuse"    // the address is taken, and the node can neither wait nor use another port
	NextPort Verdict = "next port" // the occupant keeps its port
	Vacate   Verdict = "vacate"    // the occupant gets a placeholder
	Swap     Verdict = "swap"      // the occupant moves in the same edit
	Wait     Verdict = "wait"      // the occupant has yet to move, or to be removed
)

// Decision is the answer to a request.
type Decision struct {
	Request Request
	// Probe is nil if the decision is final. Otherwise the caller adds the result to Facts.Probed, and
	// decides again.
	Probe *Probe
	// Verdict is "" before the decision is final, or Wait during the probes for a swap.
	Verdict Verdict
	// Advice tells the node's operator how to remove an occupant that does not run. It may be "".
	Advice string

	own      *peers.Peer // nil for a new node
	occupant *peers.Peer // nil if the address is free
	partners []Request   // the requests of the other nodes in a swap
}

// Decide applies the rules in the package's documentation. It changes neither argument.
func Decide(r Request, f Facts) Decision {
	own, wanted := r.entries(f.List)
	d := Decision{Request: r, own: own}
	if !moves(own, wanted) {
		return d.with(Stay)
	}

	if own != nil && !peerlist.HasVacated(own) {
		switch cloned, probe := f.runs(own, r.Incarnation); {
		case probe != nil:
			return d.after(probe)
		case cloned:
			return d.with(Clone)
		}
	}

	if d.occupant = peerlist.Occupant(f.List, wanted); d.occupant == nil {
		return d.with(List)
	}
	if !d.insists() {
		return d.with(Refuse)
	}

	// A node with an open port never has to wait for an operator, because the cluster may need it
	// as a voter.
	open := r.ChoosesPort(own)
	switch runs, probe := f.runs(d.occupant, 0); {
	case probe != nil:
		return d.after(probe)
	case runs && open: // the two share a machine
		return d.with(NextPort)
	case runs:
		return d.with(Refuse)
	case open && f.Recorded && slices.Contains(f.Members, d.occupant.Name):
		return d.with(Vacate).advise("that address")
	case open:
		return d.with(NextPort).advise("the next free port, to which the seeds do not lead")
	case own != nil && r.Rename == "":
		return d.swapOrWait(f)
	}
	return d.with(Wait)
}

// swapOrWait follows the waiting requests from occupant to occupant.
func (d Decision) swapOrWait(f Facts) Decision {
	var partners []Request
	for occupant := d.occupant; occupant != nil && occupant.Name != d.Request.Name; {
		partner, waits := find(f.Waiting, occupant.Name)
		if _, circle := find(partners, occupant.Name); !waits || circle {
			return d.with(Wait)
		}

		switch cloned, probe := f.runs(occupant, partner.Incarnation); {
		case probe != nil:
			return d.with(Wait).after(probe)
		case cloned:
			return d.with(Wait)
		}

		_, wanted := partner.entries(f.List)
		partners, occupant = append(partners, partner), peerlist.Occupant(f.List, wanted)
	}

	d.partners = partners
	return d.with(Swap)
}

// insists reports whether the node may take over the address if the occupant is not running.
func (d Decision) insists() bool { return d.own != nil || d.Request.KeepPort }

func (d Decision) with(v Verdict) Decision {
	d.Verdict = v
	return d
}

func (d Decision) after(p *Probe) Decision {
	d.Probe = p
	return d
}

func (d Decision) advise(taken string) Decision {
	d.Advice = fmt.Sprintf("%[1]s does not answer at %[2]s, and this node has taken %[3]s: "+
		"if %[1]s is gone, run `kith peers remove %[1]s` on a member", d.occupant.Name, d.occupant.ControlEndpoint(), taken)
	return d
}
