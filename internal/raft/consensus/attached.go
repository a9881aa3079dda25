package consensus

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// An observer dials every voter and stays attached to it. The voter sends it the current leader. When
// the connection ends, the voter probes for a crash, as it does for a member (S12). The leader also
// answers reads and renewals on this connection, and removes observers that have gone.

const (
	// goneTicks is how long an observer without a session may be silent before it is removed.
	goneTicks = uint64(5 * time.Second / tickInterval)
	// verifyTicks is the time between two attempts to reach an observer at its address.
	verifyTicks = 10 * retryTicks
	// maxObserverReads limits the requests of one observer that wait for a read index.
	maxObserverReads = 64
	// keptReports is how many crash reports a voter remembers of observers that it has forgotten.
	keptReports = 64
)

// servedObservers are the observers that a member serves. It belongs to the Raft loop.
type servedObservers struct {
	attached map[uint64]*attachment // by the observer's ID
	feeds    map[uint64]*feed       // likewise
	lastView view                   // the last one that was sent, without the voters
	reported []*attachment          // forgotten after a crash report, which they may still refute
	removing bool                   // a proposal to remove some is pending
}

// attachment is an observer that is attached to this member, or was and may have crashed.
type attachment struct {
	member         // for crash detection; it has no pipes
	addr   string  // where it says that it listens
	conn   *duplex // nil after its end
	reads  int     // that wait for a read index

	pinged    atomic.Bool // since the last tick
	verifying bool
	detached  uint64 // the tick at which conn ended
	closed    bool   // by the other side
}

// ServeObserver serves an accepted connection with the purpose link.Observe. It blocks until the
// connection or the replica ends, and closes conn.
func (r *Replica) ServeObserver(conn net.Conn, hello link.Hello) {
	d := newDuplex(r.ctx, conn, hello.Route().Back(), memberPatience)
	defer d.fail(errHungUp)
	if r.observing != nil || hello.ClusterID != r.cfg.Cluster.GetId() || hello.ToID != 0 && hello.ToID != r.id {
		return // the observer has seen that in the handshake
	}

	done := make(chan struct{})
	started := r.spawn(func() {
		defer close(done)
		if err := r.serveObserver(d, hello); errors.Is(err, errFrame) {
			r.log.Warn("invalid frame from an observer", "from", hello.Name, "error", err)
		}
	})
	if started {
		<-done
	}
}

func (r *Replica) serveObserver(d *duplex, hello link.Hello) error {
	kind, body, err := d.frames.Read()
	if err != nil {
		return err
	}

	switch kind {
	case link.KindSeek:
		var encoded []byte
		if err := r.call(d.ctx, func() { encoded = r.encodeView() }); err != nil {
			return err
		}
		if err := d.write(link.AppendFrame(nil, d.route, link.KindView, encoded)); err != nil {
			return err
		}
		_, _, err := d.frames.Read() // until the observer has read it
		return err
	case link.KindAttach:
		id, n := binary.Uvarint(body)
		if n <= 0 || !state.IsObserverID(id) {
			return errFrame
		}
		return r.serveAttached(d, id, hello)
	case link.KindFeed:
		requests, err := decodeValues[feedRequest](body)
		if err != nil || len(requests) != 1 || !state.IsObserverID(requests[0].Observer) {
			return errFrame
		}
		return r.serveFeed(d, requests[0])
	}
	return errFrame
}

func (r *Replica) serveAttached(d *duplex, id uint64, hello link.Hello) error {
	attached := make(chan *attachment, 1)
	if err := r.call(r.ctx, func() { attached <- r.attach(d, id, hello) }); err != nil {
		return err
	}

	a := <-attached
	r.wg.Go(d.pump)
	err := d.readAll(func(kind link.Kind, body []byte) error {
		a.pinged.Store(true)
		return r.acceptFromObserver(a, d, kind, body)
	})
	r.inbox.do(func() { r.detach(a, d, err) })
	return err
}

func (r *Replica) acceptFromObserver(a *attachment, d *duplex, kind link.Kind, body []byte) error {
	switch kind {
	case link.KindPing:
		d.send(link.KindBeat, nil)
	case link.KindSilence:
		return errors.New("the observer hears nothing")
	case link.KindRead:
		requests, err := decodeValues[readRequest](body)
		if err != nil || len(requests) != 1 {
			return errFrame
		}
		r.inbox.put(d.ctx.Done(), len(body), func(w *work) {
			w.calls = append(w.calls, func() { r.readForObserver(a, d, requests[0]) })
		})
		r.tryProcess()
	case link.KindRenew, link.KindTransfer:
		if err := r.accept(kind, body, a.GetRaftId()); err != nil {
			return fmt.Errorf("%w: %w", errFrame, err)
		}
		r.tryProcess()
	}
	return nil
}

func (r *Replica) attach(d *duplex, id uint64, hello link.Hello) *attachment {
	a := r.served.attached[id]
	if i := slices.IndexFunc(r.served.reported, func(a *attachment) bool { return a.GetRaftId() == id }); i >= 0 {
		a, r.served.attached[id] = r.served.reported[i], r.served.reported[i]
		r.served.reported = slices.Delete(r.served.reported, i, i+1)
	}
	if a == nil {
		a = &attachment{addr: hello.Addr.String()}
		a.Member = &statepb.Member{RaftId: id, Name: hello.Name}
		a.contact.incarnation = hello.Incarnation
		r.served.attached[id] = a
	}
	if a.conn != nil {
		a.conn.fail(errHungUp)
	}

	a.conn, a.closed, a.heard, a.contact.connected = d, false, r.tick, true
	r.heardOf(id, hello.Incarnation)
	r.verifyAddr(a)
	d.send(link.KindView, r.encodeView())
	return a
}

func (r *Replica) detach(a *attachment, d *duplex, err error) {
	if a.conn != d {
		return
	}

	a.conn, a.detached, a.contact.connected = nil, r.tick, false
	a.closed = !errors.Is(err, errHungUp) && !link.TimedOut(err)
	if a.closed {
		r.connectionLost(a.GetRaftId(), err)
	}
}

// verifyAddr dials an observer, unless that has succeeded before. A refusal proves something only at
// an address where the same process has answered (S12).
func (r *Replica) verifyAddr(a *attachment) {
	if a.verifying || a.contact.addr != "" {
		return
	}

	a.verifying, a.contact.probed = true, r.tick
	r.wg.Go(func() {
		incarnation, _ := r.dialIncarnation(&a.member, a.addr)
		r.inbox.do(func() {
			a.verifying = false
			if incarnation == 0 || incarnation != a.contact.incarnation {
				return
			}
			a.contact.addr = a.addr
			if a.closed {
				r.connectionLost(a.GetRaftId(), nil)
			}
		})
	})
}

// readForObserver answers with a read index, from a round that begins after the request (S10).
func (r *Replica) readForObserver(a *attachment, d *duplex, request readRequest) {
	if r.lead != r.id || a.reads >= maxObserverReads {
		return // the observer asks again
	}

	a.reads++
	_ = r.reads.add(&read{done: func(index uint64, err error) { // fails only when the replica ends
		a.reads--
		if err == nil {
			d.send(link.KindRead, encodeValues(readRequest{request.Round, index}))
			r.hurry(a.GetRaftId(), index)
		}
	}})
}

func (r *Replica) encodeView() []byte {
	v := view{Term: r.term, Leader: r.lead, Configuration: r.machine.Cluster().GetConfiguration().GetIndex()}
	ids := slices.Concat(r.conf.GetVoters(), r.conf.GetVotersOutgoing())
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		voter := viewVoter{ID: id, Name: r.name(id)}
		if m := r.member(id); m != nil {
			voter.Addr = m.contact.addr
		}
		v.Voters = append(v.Voters, voter)
	}

	encoded, _ := json.Marshal(v) // numbers and text
	return encoded
}

// sendViews sends the view to the observers if the leader or the voters have changed.
func (r *Replica) sendViews() {
	lastView, configuration := &r.served.lastView, r.machine.Cluster().GetConfiguration().GetIndex()
	if lastView.Term == r.term && lastView.Leader == r.lead && lastView.Configuration == configuration {
		return
	}
	*lastView = view{Term: r.term, Leader: r.lead, Configuration: configuration}
	if len(r.served.attached) == 0 {
		return
	}

	encoded := r.encodeView()
	for _, a := range r.served.attached {
		a.conn.send(link.KindView, encoded)
	}
}

// checkObservers probes lost observers and forgets those that have gone. It is called on each tick.
func (r *Replica) checkObservers() {
	r.sendViews()
	for id, a := range r.served.attached {
		if a.pinged.Swap(false) {
			a.heard = r.tick
		}

		switch c := &a.contact; {
		case a.conn != nil:
			if c.addr == "" && r.tick-c.probed >= verifyTicks {
				r.verifyAddr(a)
			}
		case r.machine.ProposerOf(id) == 0 || !r.votes(r.id):
			r.forgetObserver(id)
		case c.probing || !r.machine.HasSession(id):
		case c.lost && r.tick-c.probed >= retryTicks,
			c.answered && (r.tick-a.detached < electionTicks || r.tick-c.probed >= retryTicks):
			r.probe(id) // reports expire; and a process that answered may have been about to end
		}
	}
	r.removeGoneObservers()
}

func (r *Replica) forgetObserver(id uint64) {
	if a, reported := r.served.attached[id], r.served.reported; a.contact.reported != 0 {
		r.served.reported = append(slices.Delete(reported, 0, max(0, len(reported)+1-keptReports)), a)
	}
	delete(r.served.attached, id)
	if f := r.served.feeds[id]; f != nil {
		f.conn.fail(errHungUp)
	}
}

// removeGoneObservers has observers without a session removed that have crashed or are silent. A
// mistake costs little: the observer registers again.
func (r *Replica) removeGoneObservers() {
	if r.lead != r.id || !r.termCommitted || r.served.removing {
		return
	}

	var gone []uint64
	for _, o := range r.machine.Observers() {
		heard, crashed := r.ledSince, false
		if a := r.served.attached[o.GetId()]; a != nil {
			heard, crashed = max(heard, a.heard), a.contact.lost && a.contact.reported != 0
		}
		if (crashed || r.tick-heard >= goneTicks) && !r.machine.HasSession(o.GetId()) {
			gone = append(gone, o.GetId())
		}
	}
	if len(gone) == 0 {
		return
	}

	r.served.removing = true
	r.wg.Go(func() {
		ctx, cancel := context.WithTimeout(r.ctx, time.Second)
		defer cancel()

		_ = r.removeObservers(ctx, gone...) // a later tick tries again
		r.inbox.do(func() { r.served.removing = false })
	})
}

func (r *Replica) removeObservers(ctx context.Context, ids ...uint64) error {
	remove := &statepb.Command_RemoveObservers{RemoveObservers: &statepb.RemoveObservers{Ids: ids}}
	_, err := r.Propose(ctx, &statepb.Command{Op: remove})
	return err
}
