package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/feed"
	"github.com/kith-go/kith/internal/raft/state"
)

// process identifies one run of a member.
type process struct{ id, incarnation uint64 }

func processOf(other link.Identity) process { return process{other.RaftID, other.Incarnation} }

// feeder keeps the connection on which a leader feeds an observer.
type feeder struct {
	process
	conn *link.PeerConn
	end  context.CancelFunc
}

// inbound is one connection of a feeder. All fields except conn belong to the Raft loop.
type inbound struct {
	conn *feed.Conn
	from process
	// checked means that the leader's log is known to continue the observer's state; see
	// observer_divergence.go.
	checked bool
}

// chooseFeeder connects to a new leader for the feed. It keeps an existing connection to the same
// process, because that connection may be in the middle of a snapshot.
func (o *observer) chooseFeeder(v *voterLink) {
	leader := processOf(v.other)
	if former := o.feeder; former != nil {
		if former.process == leader {
			former.conn.Nudge()
			return
		}
		former.end()
	}

	cfg := o.peerConfig(v)
	dial := cfg.Dial
	cfg.Dial = func(ctx context.Context, addr string) (net.Conn, link.Identity, error) {
		if o.knownLeader.Load() != leader.id {
			return nil, link.Identity{}, errors.New("it does not lead")
		}
		return dial(ctx, addr)
	}

	ctx, end := context.WithCancel(o.ctx)
	conn := link.NewPeerConn(cfg)
	o.feeder, o.feed = &feeder{process: leader, conn: conn, end: end}, nil
	o.wg.Go(func() { conn.Run(ctx, link.PeerUser{Serve: o.receiveFeed}) })
}

// receiveFeed applies what the leader sends, until the connection ends.
func (o *observer) receiveFeed(ctx context.Context, conn net.Conn, other link.Identity) error {
	in := &inbound{conn: o.connTo(ctx, conn, other.RaftID), from: processOf(other)}
	o.wg.Go(in.conn.Pump)

	o.inbox.do(func() {
		if ctx.Err() == nil { // else there is another feeder
			o.beginFeed(in)
		}
	})
	defer o.inbox.do(func() {
		if o.feed == in {
			o.feed = nil
		}
	})
	return in.conn.ReadAll(func(kind link.Kind, body []byte) error { return o.acceptFed(in, kind, body) })
}

// beginFeed requests entries on a new connection. From now on, no other connection changes the
// state.
func (o *observer) beginFeed(in *inbound) {
	o.feed = in
	in.conn.Send(link.KindFeed, encodeValues(o.feedRequest()))
	if o.HasState() {
		o.reads.ensureRound() // a leader that lacks committed entries sends nothing
	}

	o.announced = announced{}
	o.proposals.RetryRegistration()
	o.proposals.Retry(o.tick)
}

func (o *observer) acceptFed(in *inbound, kind link.Kind, body []byte) error {
	switch kind {
	case link.KindEntries:
		entries, err := feed.DecodeEntries(body)
		if err != nil {
			return err
		}
		o.later(len(body), func() { o.takeEntries(in, entries) })
		o.tryProcess()
	case link.KindSnapshot:
		return o.receiveSnapshot(in, in.conn.Snapshot(body))
	}
	return nil
}

// takeEntries compares the entries that this observer has applied already, and applies the others.
func (o *observer) takeEntries(in *inbound, entries []*pb.Entry) {
	if o.feed != in {
		return
	}

	for ; len(entries) > 0 && entries[0].GetIndex() <= o.applied; entries = entries[1:] {
		o.checkEntry(in, entries[0])
	}
	if len(entries) == 0 || o.ctx.Err() != nil {
		return
	}

	if !in.checked || entries[0].GetIndex() != o.applied+1 {
		in.conn.Fail(errFrame)
	} else if err := o.apply(entries); err != nil {
		o.fail(err)
	}
}

// apply applies committed entries to the state machine and answers their callers.
func (o *observer) apply(entries []*pb.Entry) error {
	before := o.machine.Cluster()
	o.tail.add(o.machine.Term(), entries)
	out, err := o.applyEntries(entries)
	if err != nil {
		return err
	}
	o.agreedTime.update(o.machine.Time(), o.clock())
	o.recordEvents(out.Events, before, func(state.Event) string { return "" })

	o.sessions.Ended(out.Ended) // before callers here learn that locks are free
	o.followRegistration(out.Answers)
	o.notifySubscribers(out)
	return nil
}

// receiveSnapshot restores a snapshot while it arrives, and switches to that state if it is newer.
func (o *observer) receiveSnapshot(in *inbound, chunks io.Reader) error {
	machine, err := state.RestoreSharing(chunks, o.currentKeys())
	if errors.Is(err, state.ErrNewer) {
		o.fail(err)
	}
	if err != nil {
		return err
	}

	if id := machine.Cluster().GetId(); id != o.cfg.Cluster.GetId() {
		return fmt.Errorf("%w: the state of cluster %s", errFrame, id)
	}
	if err := o.compare(machine, func(what string) { o.diverge(in.from.id, what) }); err != nil {
		return err
	}

	return o.call(o.ctx, func() {
		if o.feed != in || machine.Index() < o.applied {
			return
		}
		if machine.Index() > o.applied {
			o.installSnapshot(machine)
		}
		o.markChecked(in)
	})
}

func (o *observer) installSnapshot(machine *state.Machine) {
	o.proposals.MarkSkipped()
	o.replaceState(machine)
	o.tail, o.live = logTail{}, true
	o.agreedTime.update(machine.Time(), o.clock())
	o.showState()
	o.followRegistration(nil)
	o.publish()
}
