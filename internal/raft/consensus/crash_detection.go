package consensus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/timeline"
	"github.com/kith-go/kith/internal/wakeup"
)

// The kernel of a host closes the connections of a process that has died, and refuses new ones at
// its port. A node that shuts down ends its session before it closes its port. So a node that was
// connected to an incarnation of another one, and is refused afterwards at the very same address,
// knows that this incarnation holds nothing any more (S12).
//
// A single voter may have been refused by a firewall. The leader ends the sessions of a node only
// if itself and a majority of the voters have seen both, in its term and recently, and none has
// heard of the node since. Sessions of remote clients are never ended like that: the client is
// another process.
//
// If a firewall answers in the name of live nodes, all of that proves nothing. It shows when a
// voter later reaches the incarnation that it has reported as crashed: the voter records in the log
// that refusals are forged here, and from then on sessions in this cluster end by time-out only.
//
// Everything here but dialIncarnation belongs to the Raft loop.

// probePauses precede the attempts of a probe. There are several because a dying process may close
// its connections before its listener, whose backlog then accepts the first attempts.
var probePauses = [...]time.Duration{0, 2 * time.Millisecond, 10 * time.Millisecond, 50 * time.Millisecond, 200 * time.Millisecond}

// crashDetector follows a member's connections to other nodes, and probes those that it has lost.
// Its state is in their contacts.
type crashDetector struct {
	*core
	member *member
}

// contact is what this node knows about the process of another member.
type contact struct {
	// addr is where the last connection to it ended, incarnation the one that answered there.
	addr        string
	incarnation uint64
	connected   bool
	// lost: the connection was closed, and this node has not heard of the incarnation since.
	lost bool
	// answered: the connection was closed, and a probe has reached the same incarnation since. It
	// may be shutting down, and refuse connections a moment later.
	answered bool
	// reported is the incarnation that this node has reported as crashed, 0 if there is none.
	reported uint64

	probing, probeAgain bool
	probed              uint64 // tick of the last probe
}

// other returns the member or the attached observer with this ID, nil if there is none.
func (d *crashDetector) other(id uint64) *peer {
	if a := d.member.served.attached[id]; a != nil {
		return &a.peer
	}
	return d.member.peer(id)
}

// connected is called when there is a connection to a member.
func (d *crashDetector) connected(id uint64, addr string, incarnation uint64) {
	p := d.member.peer(id)
	p.contact.addr, p.contact.incarnation, p.contact.connected = addr, incarnation, true
	d.heardOf(id, incarnation)
	d.member.timing.since = d.tick // there may be a majority now, so elections can be fast again
	if id == d.lead {
		d.probeLost(true)
	}
}

// disconnected is called when the connection to a member has ended, or cannot be established.
func (d *crashDetector) disconnected(id uint64, err error) {
	c := &d.member.peer(id).contact
	was := c.connected
	c.connected = false
	switch {
	case was:
		d.connectionLost(id, err)
	case link.Refused(err):
		d.member.memberCrashed(id, "it refuses connections")
		if c.answered {
			d.probe(id)
		}
	case id == d.lead:
		d.probe(id)
	}
}

// connectionLost is called when the connection to a member has ended, or the one from it. A
// time-out is no evidence of a crash: the host may have left the address, and another one may
// refuse connections there.
func (d *crashDetector) connectionLost(id uint64, err error) {
	p := d.other(id)
	if p == nil || p.pipes.Load() == nil && p.contact.addr == "" {
		return // this node keeps no connection to it
	}
	if !link.TimedOut(err) {
		d.member.timing.redials = true
	}
	if c := &p.contact; !c.connected && c.addr != "" && !link.TimedOut(err) {
		c.lost = true
	}
	d.probe(id)
}

// heardOf is called whenever a member has proved that it is alive. It refutes crash reports: the
// member lives, or it has restarted and will register. A newer incarnation proves that the old one
// has ended.
func (d *crashDetector) heardOf(id, incarnation uint64) {
	other := d.other(id)
	c := &other.contact
	c.lost, c.answered = false, false
	d.member.ifLeading(func(l *leader) { l.crashRefuted(id) })
	if c.reported != 0 && c.reported == incarnation {
		d.probe(id) // the proof may be older than the report
	}

	before := other.newest
	other.newest = max(before, incarnation)
	if before == 0 || incarnation <= before {
		return
	}

	if p := other.pipes.Load(); p != nil {
		if c.incarnation != incarnation {
			p.fast.Renew() // it may lead to an address that the host has left
		}
		if other.bulkIncarnation != incarnation {
			p.bulk.Renew()
		}
	}
	d.member.memberCrashed(id, "it has restarted")
}

// probe dials the address of a member's last connection. During a probe another call starts one
// more after it.
func (d *crashDetector) probe(id uint64) {
	p := d.other(id)
	if p == nil {
		return
	}

	c := &p.contact
	if c.probing {
		c.probeAgain = true
		return
	}

	c.probing, c.probeAgain, c.probed = true, false, d.tick
	c.lost, c.answered = c.lost || c.answered, false
	before := *c
	d.wg.Go(func() {
		incarnation, refused := d.dialIncarnation(p, before.addr)
		d.inbox.do(func() {
			c.probing = false
			if d.other(id) != p {
				return // it has left the cluster
			}
			// An observer has one incarnation. Another one at its address has taken over its port.
			if refused || state.IsObserverID(id) && incarnation != 0 && incarnation != before.incarnation {
				d.probeRefused(id, before)
			} else if incarnation != 0 {
				if incarnation == c.reported {
					c.reported = 0
					d.reportRefuted(id)
				}
				lost := c.lost
				d.heardOf(id, incarnation)
				c.answered = lost && !c.connected && incarnation == before.incarnation
			}
			if c.probeAgain {
				d.probe(id)
			}
		})
	})
}

// dialIncarnation dials a member until it answers, refuses or stays silent. It returns the
// incarnation that answered.
func (d *crashDetector) dialIncarnation(p *peer, addr string) (incarnation uint64, refused bool) {
	for _, pause := range probePauses {
		if !wakeup.Sleep(d.ctx, pause) {
			return 0, false
		}
		ctx, cancel := context.WithTimeout(d.ctx, timeouts.CrashProbe)
		_, id, err := d.cfg.Dial(ctx, p.Member, addr, link.Probe)
		silent := ctx.Err() != nil
		cancel()
		if err == nil {
			return id.Incarnation, false
		}
		if _, rejected := errors.AsType[*link.Refusal](err); link.Refused(err) || rejected || silent {
			return 0, link.Refused(err)
		}
	}
	return 0, false
}

// probeRefused reports a crash to the leader if the connection had been lost before the probe and
// nothing was heard since.
func (d *crashDetector) probeRefused(id uint64, before contact) {
	d.member.memberCrashed(id, "it refuses connections")
	c := &d.other(id).contact
	if !before.lost || !c.lost || c.addr != before.addr || c.incarnation != before.incarnation || d.member.ignoresRefusals() {
		return
	}
	c.reported = c.incarnation
	report := crashReport{id, c.incarnation}
	switch {
	case d.lead == raft.None || d.lead == id || d.isLearner():
	case d.member.leader != nil:
		d.member.leader.crashReported(d.id, report)
	default:
		d.member.sendToLeader(link.KindCrashed, encodeValues(report))
	}
}

// probeLost probes members whose connection was lost, so that the leader receives reports. Unless
// all is set it leaves out those without a session, and those that were probed within a second.
func (d *crashDetector) probeLost(all bool) {
	if d.isLearner() && d.member.manyLearners.Load() && !all {
		return // its reports do not count
	}
	for id, p := range *d.member.peers.Load() {
		if p.contact.lost && (all || d.machine.HasSession(id) && d.tick-p.contact.probed >= retryTicks) {
			d.probe(id)
		}
	}
	if !all {
		return // see checkObservers
	}
	for id, a := range d.member.served.attached {
		if a.contact.lost {
			d.probe(id)
		}
	}
}

// ignoresRefusals reports whether refused connections prove nothing here.
func (m *member) ignoresRefusals() bool {
	return m.cfg.NoCrashDetection || m.machine.Cluster().GetRefusalsForged()
}

// reportRefuted records that this node has reported a live member as crashed.
func (d *crashDetector) reportRefuted(id uint64) {
	if d.member.ignoresRefusals() {
		return
	}
	d.log.Warn("a node that was reported as crashed is alive: something refuses connections in its name; sessions of crashed nodes now end by time-out",
		"node", d.machine.NodeName(id))
	d.cfg.Timeline.Add(timeline.Event{
		Kind:  timeline.Node,
		Text:  "sessions of crashed nodes now end by time-out",
		Cause: d.machine.NodeName(id) + " was reported as crashed and is alive: something refuses connections in its name",
	})
	// If it fails, the next wrong report leads here again.
	d.wg.Go(func() { _ = d.setRefusalsForged(d.ctx, true) })
}

// TrustRefusals enables crash detection again after [Status.RefusalsForged]. It blocks as Propose
// does and returns its errors.
func (c *core) TrustRefusals(ctx context.Context) error { return c.setRefusalsForged(ctx, false) }

func (c *core) setRefusalsForged(ctx context.Context, forged bool) error {
	result, err := c.Propose(ctx, &statepb.Command{Op: &statepb.Command_SetRefusalsForged{
		SetRefusalsForged: &statepb.SetRefusalsForged{Forged: forged},
	}})
	if err == nil && result.GetCode() != statepb.Result_OK {
		err = c.failed(fmt.Errorf("the cluster refuses: %v %s", result.GetCode(), result.GetDetail()), outcome.NotDone)
	}
	return err
}
