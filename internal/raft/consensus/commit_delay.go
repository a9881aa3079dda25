package consensus

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// seriesWrites is the number of consecutive writes after which the leader expects another write.
// The last commit of such a series is announced late, which adds little to the total time of so
// many writes.
const seriesWrites = 8

// commitDelay holds back the empty appends with which a leader announces a commit. It helps a
// caller on the leader that writes one command after another: the append with the caller's next
// command also announces the commit. That halves the messages of such a write.
//
// The delay ends one pass of the Raft loop after the caller has received its result, and that pass
// is started at once. The caller's next command often arrives too late for that pass, so during a
// series of writes the delay lasts maxBatchDelay. To Raft, this looks like delayed or lost
// messages, which it tolerates.
type commitDelay struct {
	held     []*pb.Message // one for each member at most
	due      bool          // a pass has ended since the caller was answered
	answered time.Duration // the end of that pass
	series   int           // consecutive delays in which the next entry came in time
}

// hold reports whether m must not be sent now. wanted says whether commits are held at present. It
// also returns an append that must be sent before m, or nil.
func (d *commitDelay) hold(m *pb.Message, wanted bool) (held bool, first *pb.Message) {
	if i := slices.IndexFunc(d.held, func(h *pb.Message) bool { return h.GetTo() == m.GetTo() }); i >= 0 {
		first = d.held[i]
		d.held = slices.Delete(d.held, i, i+1)
	}
	if m.GetType() != pb.MsgApp {
		return false, first // a read may wait for the commit
	}
	if !wanted || len(m.GetEntries()) > 0 {
		return false, nil
	}

	if len(d.held) == 0 {
		d.due = false
	}
	d.held = append(d.held, m)
	return true, nil
}

// proposed is called for each entry.
func (d *commitDelay) proposed(now time.Duration) {
	if d.due && now-d.answered < maxBatchDelay {
		d.series++
	} else {
		d.series = 0
	}
	d.due = false
}

// endPass returns the held appends if they must be sent now, and otherwise the time until the next
// pass.
func (d *commitDelay) endPass(now time.Duration) (send []*pb.Message, wait time.Duration) {
	first := !d.due
	if first {
		d.due, d.answered = true, now
	}
	if d.series >= seriesWrites {
		wait = max(0, d.answered+maxBatchDelay-now)
	}
	if first || wait > 0 {
		return nil, wait
	}

	send, d.held, d.due = d.held, nil, false
	return send, 0
}

// sendOrHold sends a message that needs no sync, unless it only announces a commit that no other
// node is likely to wait for.
func (l *leader) sendOrHold(msg *pb.Message) {
	wanted := l.ownEntry && l.batchDelay.oneAtATime() && l.machine.Counts().LockWaiters == 0

	held, first := l.commitDelay.hold(msg, wanted)
	if first != nil {
		l.send(first)
	}
	if !held {
		l.send(msg)
	}
}

// sendCommits is called at the end of each pass. resultSoon says that the caller still waits for a
// short fsync, which another pass follows.
func (l *leader) sendCommits(resultSoon bool) {
	if len(l.commitDelay.held) == 0 || resultSoon {
		return
	}

	send, wait := l.commitDelay.endPass(l.clock())
	for _, msg := range send {
		l.send(msg)
	}
	if send == nil {
		l.passAfter(wait)
	}
}
