package consensus

import (
	"cmp"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/feed"
)

// An observer detects a fork by the same means as a member (divergence.go), although it has no log.
// On each new feed, it requests its last applied entries again, and compares their terms and
// fingerprints. If it has no such entries, or the leader has discarded them, it compares a snapshot
// instead. Until the comparison succeeds, it applies nothing and accepts no read index. It also
// asks for a read index, which reveals a leader that is behind (S3, S20).
//
// These checks need no support from the leader.

// logTail describes the last applied entry that has data, and the empty entries after it. Empty
// entries alone prove nothing: the first entry of a term looks the same on both sides of a fork.
// The tail is empty if no entry with data was applied since the last snapshot.
type logTail struct {
	previousTerm uint64 // of the entry before the first one
	entries      []entryDigest
}

type entryDigest struct{ term, fingerprint uint64 }

func digestOf(e *pb.Entry) entryDigest { return entryDigest{e.GetTerm(), fingerprint(e.GetData())} }

// add continues the tail with entries, which follow an entry of the given term.
func (t *logTail) add(previousTerm uint64, entries []*pb.Entry) {
	for _, e := range entries {
		switch {
		case len(e.GetData()) > 0:
			t.previousTerm, t.entries = previousTerm, append(t.entries[:0], digestOf(e))
		case len(t.entries) > 0:
			t.entries = append(t.entries, digestOf(e))
		}
		previousTerm = e.GetTerm()
	}
}

// feedRequest returns a request whose answer begins with entries or a snapshot to compare. If the
// tail is empty, the request names term 0. No entry has that term, so the leader sends a snapshot.
func (o *observer) feedRequest() feed.Request {
	before := o.applied - uint64(len(o.tail.entries))
	return feed.Request{Observer: o.id, Index: before, Term: o.tail.previousTerm}
}

// checkEntry compares an entry of the leader, at an index that was applied, with the tail.
func (o *observer) checkEntry(in *inbound, e *pb.Entry) {
	own, behind := o.tail.entries, o.applied-e.GetIndex()
	switch {
	case behind >= uint64(len(own)):
	case digestOf(e) != own[len(own)-1-int(behind)] && !mutation.Bug(mutation.TrustFeed):
		o.diverge(in.from.id, fmt.Sprintf("it has another entry at index %d", e.GetIndex()))
	case behind == 0:
		o.markChecked(in)
	}
}

func (o *observer) markChecked(in *inbound) {
	if !in.checked {
		in.checked = true
		o.reads.retryNow() // takeReadIndex may have dropped their answers
	}
}

// takeReadIndex processes a leader's answer to a round of reads. The index is valid only if the log
// of that same process is known to continue this observer's state.
func (o *observer) takeReadIndex(from process, answer readRequest) {
	key := o.readKey(answer.Round)
	if what := o.reads.contradiction(key, answer.Index); what != "" {
		o.diverge(from.id, what)
	} else if o.feed != nil && o.feed.from == from && o.feed.checked {
		o.reads.confirm(key, answer.Index)
	}
}

// diverge halts the observer. It is safe for concurrent use.
func (o *observer) diverge(leader uint64, what string) {
	name := cmp.Or(o.name(leader), fmt.Sprint("member ", leader))
	o.fail(&HaltError{fmt.Errorf("%w (%s: %s), most likely because the disk of a voter was rolled back to an earlier copy; "+
		"restart this observer to continue with the leader's state", errDiverged, name, what)})
}
