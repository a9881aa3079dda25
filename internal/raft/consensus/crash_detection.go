package consensus

import (
	"context"
	"fmt"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/crash"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// connected is called when there is a connection to a member.
func (m *member) connected(id uint64, addr string, other link.Identity) {
	m.detector.Connected(id, addr, other)
	m.timer.Connected(m.now)
	m.campaignAtStart()
	if id == m.lead {
		m.probeLost()
	}
}

// disconnected is called when the connection to a member has ended, or cannot be established.
func (m *member) disconnected(id uint64, err error) {
	switch c := &m.peer(id).contact; {
	case c.Connected:
		c.Connected = false
		m.connectionLost(id, err)
	case link.Refused(err):
		m.detector.Refused(id)
	case id == m.lead:
		m.detector.Probe(id)
	}
}

// connectionLost is called when a connection to or from a node has ended.
func (m *member) connectionLost(id uint64, err error) {
	p := m.other(id)
	if p == nil || p.pipes.Load() == nil && p.contact.Addr == "" {
		return // this node keeps no connection to it
	}
	p.interrupted = true
	if !link.TimedOut(err) {
		m.timer.Redial()
	}
	m.detector.Lost(id, err)
}

// probeLost probes all nodes whose connection was lost, so that a new leader receives reports.
func (m *member) probeLost() {
	for id, p := range m.allPeers() {
		if p.contact.IsLost() {
			m.detector.Probe(id)
		}
	}
	for id, a := range m.attached {
		if a.contact.IsLost() {
			m.detector.Probe(id)
		}
	}
}

// repeatCrashReports probes the lost members that have a session. It is called on each tick.
func (m *member) repeatCrashReports() {
	if m.lead == raft.None || m.isLearner() && m.manyLearners.Load() {
		return // its reports do not count
	}
	for id, p := range m.allPeers() {
		if p.contact.IsLost() && m.machine.HasSession(id) {
			m.detector.Repeat(id)
		}
	}
}

// crashHost implements crash.Host. It belongs to the Raft loop.
type crashHost struct{ m *member }

func (h crashHost) Tick() uint64      { return h.m.tick }
func (h crashHost) Alive(id uint64)   { h.m.ifLeading(func(l *leader) { l.crashes.Refute(id) }) }
func (h crashHost) Refuses(id uint64) { h.m.memberCrashed(id, "it refuses connections") }

func (h crashHost) Contact(id uint64) *crash.Contact {
	if p := h.m.other(id); p != nil {
		return &p.contact
	}
	return nil
}

func (h crashHost) Probe(id uint64, addr string, done func(crash.Answer)) {
	m, to := h.m, h.m.other(id).Member
	m.wg.Go(func() {
		answer := crash.Probe(m.ctx, m.hopWith(id), func(ctx context.Context) (link.Identity, error) {
			_, other, err := m.cfg.Dial(ctx, to, addr, link.Probe)
			return other, err
		})
		m.inbox.do(func() { done(answer) })
	})
}

func (h crashHost) Restarted(id, incarnation uint64) {
	other := h.m.other(id)
	if p := other.pipes.Load(); p != nil {
		if other.contact.Incarnation != incarnation {
			p.fast.Renew() // it may lead to an address that the host has left
		}
		if other.bulkIncarnation != incarnation {
			p.bulk.Renew()
		}
	}
	if other.transfer != nil {
		other.transfer.cancel()
	}
	h.m.memberCrashed(id, "it has restarted")
}

func (h crashHost) Report(report crash.Report) bool {
	m := h.m
	if m.ignoresRefusals() {
		return false
	}
	if m.cfg.Crashed != nil && !h.Contact(report.Member).HasReported(report.Incarnation) {
		m.cfg.Crashed(m.nodeName(report.Member), report.Incarnation)
	}

	switch {
	case m.lead == raft.None || m.lead == report.Member || m.isLearner():
	case m.leader != nil:
		m.leader.crashReported(m.id, report)
	default:
		m.sendToLeader(link.KindCrashed, encodeValues(report))
	}
	return true
}

// Refuted records that this node has reported a live member as crashed.
func (h crashHost) Refuted(id uint64) {
	m := h.m
	if m.ignoresRefusals() {
		return
	}
	m.log.Warn("a node that was reported as crashed is alive: something refuses connections in its name; sessions of crashed nodes now end by time-out",
		"node", m.machine.NodeName(id))
	m.cfg.Timeline.Add(timeline.Event{
		Kind:  timeline.Node,
		Text:  "sessions of crashed nodes now end by time-out",
		Cause: m.machine.NodeName(id) + " was reported as crashed and is alive: something refuses connections in its name",
	})
	// If the proposal fails, the next false crash report causes another attempt.
	m.wg.Go(func() { _ = m.setRefusalsForged(m.ctx, true) })
}

// ignoresRefusals reports whether refused connections prove nothing here.
func (f *facts) ignoresRefusals() bool {
	return f.noCrashDetection || f.machine.Cluster().GetRefusalsForged()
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
