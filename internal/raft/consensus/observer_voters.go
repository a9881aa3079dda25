package consensus

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/retry"
)

// An observer gets the list of voters from any member, and attaches to each of them. They send it a
// new view when the leader or the voters change. Without a leader it keeps asking other nodes,
// because all voters that it knows may have been replaced.

const (
	// seekTicks is the time without a leader after which an observer asks another node. It doubles with
	// each question, up to maxSeekTicks: a fleet must not keep the voters from electing one.
	seekTicks    = retryTicks
	maxSeekTicks = 8 * retryTicks
	// foreignTicks is how long an observer reaches none of its voters, but another cluster, before it halts.
	foreignTicks = 10 * retryTicks
)

// voterLink is an observer's connection to a voter. It belongs to the loop.
type voterLink struct {
	viewVoter
	end     context.CancelFunc
	conn    *duplex // nil while there is none
	addr    string  // where conn leads
	feature uint64
	view    view // the last one on conn
}

// errOtherMember means that another node answers than the one that was dialled.
var errOtherMember = errors.New("it is not the expected member")

// openDuplex takes over a connection that this observer has dialled, to the member with this Raft ID
// or, for 0, to any, and sends the first frame.
func (r *Replica) openDuplex(ctx context.Context, conn net.Conn, other link.Identity, to uint64, kind link.Kind, body []byte) (*duplex, error) {
	cluster := r.cfg.Cluster.GetId()
	d := newDuplex(ctx, conn, link.Route{Tag: link.TagOf(cluster), To: to}, observerSilence)
	if other.ClusterID != cluster && other.RaftID != 0 {
		r.inbox.do(func() { r.observing.foreign = other.ClusterID })
	}
	if other.ClusterID != cluster || other.RaftID == 0 || to != 0 && other.RaftID != to {
		d.fail(errOtherMember)
		return nil, errOtherMember
	}

	if err := d.write(link.AppendFrame(nil, d.route, kind, body)); err != nil {
		return nil, err
	}
	return d, nil
}

// seek asks another node who the voters are.
func (r *Replica) seek() {
	o := r.observing
	o.seeking = true
	o.seeks++
	r.wg.Go(func() {
		v, err := r.askAnyMember()
		if err != nil {
			r.log.Debug("no answer about the voters", "error", err)
		}
		r.inbox.do(func() {
			o.seeking, o.sought = false, r.tick
			r.followVoters(v)
		})
	})
}

func (r *Replica) askAnyMember() (v view, err error) {
	conn, other, err := r.observing.cfg.Seek(r.ctx)
	if err != nil {
		return v, err
	}
	d, err := r.openDuplex(r.ctx, conn, other, 0, link.KindSeek, nil)
	if err != nil {
		return v, err
	}
	defer d.fail(errHungUp)

	_, body, err := d.frames.Read()
	if err == nil {
		v, err = decodeView(body)
	}
	for i := range v.Voters {
		if v.Voters[i].ID == other.RaftID {
			v.Voters[i].Name, v.Voters[i].Addr = other.Name, conn.RemoteAddr().String()
		}
	}
	return v, err
}

func decodeView(body []byte) (v view, err error) {
	if err := json.Unmarshal(body, &v); err != nil || len(v.Voters) == 0 || len(v.Voters) > maxStrangers {
		return view{}, errFrame
	}
	return v, nil
}

// seekIfLost is called on each tick.
func (r *Replica) seekIfLost() {
	o := r.observing
	for _, v := range o.voters {
		if v.conn != nil {
			o.attachedAt, o.foreign = r.tick, ""
		}
	}
	if o.foreign != "" && r.tick-o.attachedAt >= foreignTicks {
		r.fail(&HaltError{fmt.Errorf("it observes cluster %s, and its contacts now belong to cluster %s, "+
			"which was restored or formed anew; restart this observer to follow that one", r.cfg.Cluster.GetId(), o.foreign)})
		return
	}

	if r.lead != raft.None {
		o.seeks = 0
	} else if !o.seeking && r.tick-max(o.sought, r.leaderLost) >= min(uint64(seekTicks)<<min(o.seeks, 8), maxSeekTicks) {
		r.seek()
	}
}

// followVoters attaches to the voters of a view, and detaches from others, unless it is outdated.
func (r *Replica) followVoters(v view) {
	o := r.observing
	if len(v.Voters) == 0 || v.Configuration < o.configuration {
		return
	}
	o.configuration = v.Configuration

	for id, known := range o.voters {
		if !slices.ContainsFunc(v.Voters, func(voter viewVoter) bool { return voter.ID == id }) {
			known.end()
			delete(o.voters, id)
		}
	}
	for _, voter := range v.Voters {
		switch known := o.voters[voter.ID]; {
		case known == nil:
			ctx, end := context.WithCancel(r.ctx)
			added := &voterLink{viewVoter: voter, end: end}
			o.voters[voter.ID] = added
			r.wg.Go(func() { r.stayAttached(ctx, added) })
		case known.conn == nil:
			known.viewVoter = voter
		}
	}
	r.chooseLeader()
}

// stayAttached keeps a connection to a voter until ctx ends. It dials, in turn, the address from the
// view and the one that this node knows for the name.
func (r *Replica) stayAttached(ctx context.Context, v *voterLink) {
	backoff := retry.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
	for attempt := 0; ; attempt++ {
		known := make(chan viewVoter, 1)
		if r.call(ctx, func() { known <- v.viewVoter }) != nil {
			return
		}
		to := <-known
		if attempt%2 == 1 {
			to.Addr = ""
		}

		began := time.Now()
		attached, err := r.attachTo(ctx, v, to)
		r.log.Debug("no connection to a voter", "voter", to.Name, "error", err)
		if attached && time.Since(began) >= backoff.Max {
			backoff.Reset()
			attempt--
		} else if !backoff.Sleep(ctx) {
			return
		}
	}
}

// attachTo returns when the connection has ended.
func (r *Replica) attachTo(ctx context.Context, v *voterLink, to viewVoter) (attached bool, err error) {
	conn, other, err := r.cfg.Dial(ctx, &statepb.Member{RaftId: to.ID, Name: to.Name}, to.Addr, link.Observe)
	if err != nil {
		return false, err
	}
	d, err := r.openDuplex(ctx, conn, other, to.ID, link.KindAttach, binary.AppendUvarint(nil, r.id))
	if err != nil {
		return false, err
	}

	r.wg.Go(d.pump)
	defer r.inbox.do(func() {
		v.conn, v.view = nil, view{}
		r.chooseLeader()
	})
	err = d.readAll(func(kind link.Kind, body []byte) error {
		if kind != link.KindView {
			return r.acceptFromVoter(kind, body)
		}

		received, err := decodeView(body)
		if err != nil {
			return err
		}
		attached = true
		r.inbox.do(func() {
			v.conn, v.addr, v.Name, v.feature, v.view = d, conn.RemoteAddr().String(), other.Name, other.Feature, received
			r.followVoters(received)
			r.chooseLeader()
		})
		return nil
	})
	return attached, err
}

func (r *Replica) acceptFromVoter(kind link.Kind, body []byte) error {
	switch kind {
	case link.KindRenewed:
		return r.accept(kind, body, raft.None)
	case link.KindRead:
		answers, err := decodeValues[readRequest](body)
		if err != nil || len(answers) != 1 {
			return errFrame
		}
		confirmed := []raft.ReadState{{Index: answers[0].Index, RequestCtx: r.readKey(answers[0].Round)}}
		r.inbox.put(r.ctx.Done(), len(body), func(w *work) {
			w.calls = append(w.calls, func() { r.confirmReads(confirmed) })
		})
		r.tryProcess()
	}
	return nil
}

// chooseLeader follows the leader of the highest term that a voter has named, if that leader says so
// too. A wrong choice costs time only: members check for themselves whether they lead.
func (r *Replica) chooseLeader() {
	o := r.observing
	var newest view
	for _, v := range o.voters {
		if v.view.Leader != raft.None && v.view.Term > newest.Term {
			newest = v.view
		}
	}

	lead, control := raft.None, (*duplex)(nil)
	if v := o.voters[newest.Leader]; v != nil && v.view.Leader == newest.Leader && v.view.Term == newest.Term {
		lead, control = newest.Leader, v.conn
	}
	if control == o.control.Load() && (lead == raft.None || newest.Term == r.term) {
		return
	}

	o.control.Store(control)
	r.lead = lead
	r.leader.Store(lead)
	if lead == raft.None {
		r.leaderLost = r.tick
	} else {
		r.term, r.registered = newest.Term, 0
		r.hadLeader.Store(true)
		r.log.Debug("leader", "term", r.term, "leader", o.voters[lead].Name)
		r.proposals.retry(r.tick)
		r.reads.retryNow()
	}
	r.chooseFeeder()
	r.publish()
}
