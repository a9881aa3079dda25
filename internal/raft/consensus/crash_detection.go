package consensus

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/timeline"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/wakeup"
)

// The kernel of a host closes the connections of a process that has died, and refuses new ones at its port. A node that shuts
// down ends its session before it closes its port. So a node that was connected to an incarnation of another one, and is refused
// afterwards at the very same address, knows that this incarnation holds nothing any more (S12).
//
// A single voter may have been refused by a firewall. The leader ends the sessions of a node only if itself and a majority of
// the voters have seen both, in its term and recently, and none has heard of the node since. Sessions of remote clients are never
// ended like that: the client is another process.
//
// If a firewall answers in the name of live nodes, all of that proves nothing. It shows when a voter later reaches the
// incarnation that it has reported as crashed: the voter records in the log that refusals are forged here, and from then on
// sessions in this cluster end by time-out only.
//
// Everything here but dialIncarnation belongs to the Raft loop.

const (
	// probeTimeout limits each attempt of a probe.
	probeTimeout = time.Second
	// reportTicks is how long a crash report counts. Voters repeat it every retryTicks while it matters.
	reportTicks = 3 * retryTicks
)

// probePauses precede the attempts of a probe. There are several because a dying process may close its connections before its
// listener, whose backlog then accepts the first attempts.
var probePauses = [...]time.Duration{0, 2 * time.Millisecond, 10 * time.Millisecond, 50 * time.Millisecond, 200 * time.Millisecond}

// contact is what this node knows about the process of another member.
type contact struct {
	// addr is where the last connection to it ended, incarnation the one that answered there.
	addr        string
	incarnation uint64
	connected   bool
	// lost: the connection was closed, and this node has not heard of the incarnation since.
	lost bool
	// answered: the connection was closed, and a probe has reached the same incarnation since. It may be shutting down, and
	// refuse connections a moment later.
	answered bool
	// reported is the incarnation that this node has reported as crashed, 0 if there is none.
	reported uint64

	probing, probeAgain bool
	probed              uint64 // tick of the last probe
}

// other returns the member or the attached observer with this ID, nil if there is none.
func (r *Replica) other(id uint64) *member {
	if a := r.served.attached[id]; a != nil {
		return &a.member
	}
	return r.member(id)
}

// connected is called when there is a connection to a member.
func (r *Replica) connected(id uint64, addr string, incarnation uint64) {
	m := r.member(id)
	m.contact.addr, m.contact.incarnation, m.contact.connected = addr, incarnation, true
	r.heardOf(id, incarnation)
	r.timing.since = r.tick // there may be a majority now, so elections can be fast again
	if id == r.lead {
		r.probeLost(true)
	}
}

// disconnected is called when the connection to a member has ended, or cannot be established.
func (r *Replica) disconnected(id uint64, err error) {
	c := &r.member(id).contact
	was := c.connected
	c.connected = false
	switch {
	case was:
		r.connectionLost(id, err)
	case link.Refused(err):
		r.memberCrashed(id, "it refuses connections")
		if c.answered {
			r.probe(id)
		}
	case id == r.lead:
		r.probe(id)
	}
}

// connectionLost is called when the connection to a member has ended, or the one from it. A time-out is no evidence of a crash:
// the host may have left the address, and another one may refuse connections there.
func (r *Replica) connectionLost(id uint64, err error) {
	m := r.other(id)
	if m == nil || m.pipes.Load() == nil && m.contact.addr == "" {
		return // this node keeps no connection to it
	}
	if c := &m.contact; !c.connected && c.addr != "" && !link.TimedOut(err) {
		c.lost = true
	}
	r.probe(id)
}

// heardOf is called whenever a member has proved that it is alive. It refutes crash reports: the member lives, or it has restarted and
// will register. A newer incarnation proves that the old one has ended.
func (r *Replica) heardOf(id, incarnation uint64) {
	m := r.other(id)
	c := &m.contact
	c.lost, c.answered = false, false
	maps.DeleteFunc(r.crashes, func(report crashReport, _ map[uint64]uint64) bool { return report.Member == id })
	if c.reported != 0 && c.reported == incarnation {
		r.probe(id) // the proof may be older than the report
	}
	before := m.newest
	m.newest = max(before, incarnation)
	if before == 0 || incarnation <= before {
		return
	}
	if p := m.pipes.Load(); p != nil {
		if c.incarnation != incarnation {
			p.fast.Renew() // it may lead to an address that the host has left
		}
		if m.bulkIncarnation != incarnation {
			p.bulk.Renew()
		}
	}
	r.memberCrashed(id, "it has restarted")
}

// probe dials the address of a member's last connection. During a probe another call starts one more after it.
func (r *Replica) probe(id uint64) {
	m := r.other(id)
	if m == nil {
		return
	}
	c := &m.contact
	if c.probing {
		c.probeAgain = true
		return
	}
	c.probing, c.probeAgain, c.probed = true, false, r.tick
	c.lost, c.answered = c.lost || c.answered, false
	before := *c
	r.wg.Go(func() {
		incarnation, refused := r.dialIncarnation(m, before.addr)
		r.inbox.do(func() {
			c.probing = false
			if r.other(id) != m {
				return // it has left the cluster
			}
			// An observer has one incarnation. Another one at its address has taken over its port.
			if refused || state.IsObserverID(id) && incarnation != 0 && incarnation != before.incarnation {
				r.probeRefused(id, before)
			} else if incarnation != 0 {
				if incarnation == c.reported {
					c.reported = 0
					r.reportRefuted(id)
				}
				lost := c.lost
				r.heardOf(id, incarnation)
				c.answered = lost && !c.connected && incarnation == before.incarnation
			}
			if c.probeAgain {
				r.probe(id)
			}
		})
	})
}

// dialIncarnation dials a member until it answers, refuses or stays silent. It returns the incarnation that answered.
func (r *Replica) dialIncarnation(m *member, addr string) (incarnation uint64, refused bool) {
	for _, pause := range probePauses {
		if !wakeup.Sleep(r.ctx, pause) {
			return 0, false
		}
		ctx, cancel := context.WithTimeout(r.ctx, probeTimeout)
		_, id, err := r.cfg.Dial(ctx, m.Member, addr, link.Probe)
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

// probeRefused reports a crash to the leader if the connection had been lost before the probe and nothing was heard since.
func (r *Replica) probeRefused(id uint64, before contact) {
	r.memberCrashed(id, "it refuses connections")
	c := &r.other(id).contact
	if !before.lost || !c.lost || c.addr != before.addr || c.incarnation != before.incarnation || r.ignoresRefusals() {
		return
	}
	c.reported = c.incarnation
	report := crashReport{id, c.incarnation}
	switch {
	case r.lead == raft.None || r.lead == id || r.isLearner():
	case r.lead == r.id:
		r.crashReported(r.id, report)
	default:
		r.send(r.lead, link.KindCrashed, encodeValues(report))
	}
}

// probeLost probes members whose connection was lost, so that the leader receives reports. Unless all is set it leaves out those
// without a session, and those that were probed within a second.
func (r *Replica) probeLost(all bool) {
	if r.isLearner() && r.manyLearners.Load() && !all {
		return // its reports do not count
	}
	for id, m := range *r.members.Load() {
		if m.contact.lost && (all || r.machine.HasSession(id) && r.tick-m.contact.probed >= retryTicks) {
			r.probe(id)
		}
	}
	if !all {
		return // see checkObservers
	}
	for id, a := range r.served.attached {
		if a.contact.lost {
			r.probe(id)
		}
	}
}

// crashReport says that an incarnation of a member has crashed, as seen by one voter.
type crashReport struct{ Member, Incarnation uint64 }

// crashReports are those that a leader has received in its term: for each report the voters that sent it, and the tick.
type crashReports map[crashReport]map[uint64]uint64

// crashReported takes a report on the leader.
func (r *Replica) crashReported(voter uint64, report crashReport) {
	if r.ignoresRefusals() || r.lead != r.id || voter == report.Member || !slices.Contains(r.conf.GetVoters(), voter) {
		return
	}
	if r.crashes == nil {
		r.crashes = make(crashReports)
	}
	if r.crashes[report] == nil {
		r.crashes[report] = make(map[uint64]uint64)
	}
	r.crashes[report][voter] = r.tick
	r.endCrashedSessions(report.Member)
}

// forgetCrashReports removes those that are too old to count.
func (r *Replica) forgetCrashReports() {
	maps.DeleteFunc(r.crashes, func(_ crashReport, by map[uint64]uint64) bool {
		maps.DeleteFunc(by, func(_, tick uint64) bool { return r.tick-tick > reportTicks })
		return len(by) == 0
	})
}

// endCrashedSessions ends the sessions of a member if the reports suffice.
//
// The sessions belong to the incarnation in which the member is registered, and the reports must be about exactly that one: wall
// clocks do not show which of two others is the later one. If a member is registered in another incarnation than the one that
// others met, because its clock was set back, its sessions time out.
func (r *Replica) endCrashedSessions(id uint64) {
	if r.lead != r.id || !r.termCommitted {
		return
	}
	by := r.crashes[crashReport{id, r.machine.Incarnation(id)}]
	if _, seenHere := by[r.id]; !seenHere || len(by) <= len(r.conf.GetVoters())/2 || len(r.conf.GetVotersOutgoing()) > 0 {
		return
	}
	r.addLeases(r.clock())
	ended := false
	for s := range r.machine.SessionsOf(id) {
		if r.leases.end(s.ID) {
			r.log.Info("session of a crashed node ended", "node", r.machine.NodeName(id), "session", s.ID, "reports", len(by))
			r.leases.sessions[s.ID].why = "its process has died: connections to it are refused"
			ended = true
		}
	}
	if ended {
		r.proposeEntry(nil)
	}
}

// ignoresRefusals reports whether refused connections prove nothing here.
func (r *Replica) ignoresRefusals() bool {
	return r.cfg.NoCrashDetection || r.machine.Cluster().GetRefusalsForged()
}

// reportRefuted records that this node has reported a live member as crashed.
func (r *Replica) reportRefuted(id uint64) {
	if r.ignoresRefusals() {
		return
	}
	r.log.Warn("a node that was reported as crashed is alive: something refuses connections in its name; sessions of crashed nodes now end by time-out",
		"node", r.machine.NodeName(id))
	r.cfg.Timeline.Add(timeline.Event{
		Kind: timeline.Node, Text: "sessions of crashed nodes now end by time-out", Cause: r.machine.NodeName(id) + " was reported as crashed and is alive: something refuses connections in its name",
	})
	r.wg.Go(func() { _ = r.setRefusalsForged(r.ctx, true) }) // if it fails, the next wrong report leads here again
}

// TrustRefusals enables crash detection again after [Status.RefusalsForged]. It blocks as Propose does and returns its errors.
func (r *Replica) TrustRefusals(ctx context.Context) error { return r.setRefusalsForged(ctx, false) }

func (r *Replica) setRefusalsForged(ctx context.Context, forged bool) error {
	result, err := r.Propose(ctx, &statepb.Command{Op: &statepb.Command_SetRefusalsForged{
		SetRefusalsForged: &statepb.SetRefusalsForged{Forged: forged},
	}})
	if err == nil && result.GetCode() != statepb.Result_OK {
		err = r.failed(fmt.Errorf("the cluster refuses: %v %s", result.GetCode(), result.GetDetail()), outcome.NotDone)
	}
	return err
}
