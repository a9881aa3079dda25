package peerlist

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/peers"
)

const (
	// minCountPause is the least time between two counts. While lists differ, the pause grows to refetchPause.
	minCountPause = 100 * time.Millisecond
	// removalPause is the longest pause between counts while a removal is waiting to become due.
	removalPause = 2 * time.Second
	// readTimeout and writeTimeout bound a linearizable read, and the commit of a count with its list.
	readTimeout  = 5 * time.Second
	writeTimeout = 30 * time.Second
	// reportedFailures is how many counts must fail in a row before the node reports a problem.
	reportedFailures = 3
)

// takePart counts the voters' lists while this node leads. Otherwise it asks the leader to count
// when this node's report changes. It blocks until ctx ends.
func (r *Reconciler) takePart(ctx context.Context) {
	changed, cancel := r.cluster.WatchPeers()
	defer cancel()

	backoff := retry.Backoff{Min: minCountPause, Max: refetchPause}
	for hasNews := true; ctx.Err() == nil; {
		leader := r.cluster.Leader()
		if leader == r.self.Name {
			(&counter{Reconciler: r}).lead(ctx, changed)
			hasNews = false // the next leader counts in any case
			continue
		}

		var again <-chan time.Time
		if leader != "" {
			confirmed := r.confirmClaim(ctx)
			if hasNews = hasNews && !r.askToCount(ctx, leader); hasNews || !confirmed {
				again = time.After(backoff.Next())
			}
		}

		select {
		case <-r.recount:
			hasNews = true
			backoff.Reset()
		case <-changed:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// askToCount asks the leader to count if this node's report matters. It returns false if that has failed.
func (r *Reconciler) askToCount(ctx context.Context, leader string) bool {
	report := r.report(0)
	if report.None || report.Claim == nil && !slices.Contains(r.cluster.Voters(), r.self.Name) {
		return true
	}

	ctx, cancel := late.From(ctx).WithTimeout(ctx, askTimeout, late.Question)
	defer cancel()
	_, reached := r.cluster.Ask(ctx, leader, r.cluster.Contacts()[leader], Question{Recount: true})
	return reached
}

// confirmClaim withdraws this node's claim (Report.Claim) once the cluster's list contains the
// claimed entry. Otherwise the claim could undo a later command. It returns false if it cannot read
// the current list.
func (r *Reconciler) confirmClaim(ctx context.Context) bool {
	claim := r.report(0).Claim
	isListed := func() bool {
		agreed, _ := r.cluster.AgreedPeers()
		listed, _ := agreed.Get(claim.Name)
		return sameEndpoint(listed, claim)
	}
	if claim == nil || !isListed() {
		return true
	}
	if r.barrier(ctx) != nil { // this node's copy of the list may be from before a move
		return false
	}

	if isListed() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.placed = true
	}
	return true
}

func (r *Reconciler) barrier(ctx context.Context) error {
	ctx, cancel := late.From(ctx).WithTimeout(ctx, readTimeout, late.Commit)
	defer cancel()
	return r.cluster.Barrier(ctx)
}

// counter is what a leader remembers between two counts. A new leader restarts all waiting times.
type counter struct {
	*Reconciler
	// last is the count to use if no count is stored: the key was deleted, or it was never written
	// because the list has never changed.
	last      state.ListCount
	hadKey    bool // the count has been stored
	omissions map[string]omission
	drained   []string // the peers that the previous round has drained
	differs   bool     // a list has differed from the cluster's
	failures  int      // in a row
}

// lead counts after each change, and periodically while a result is pending. It blocks until this
// node no longer leads, or ctx ends.
func (c *counter) lead(ctx context.Context, changed <-chan uint64) {
	stored, cancel := c.cluster.Subscribe(state.ListPrefix)
	defer cancel()
	defer c.noteResult(nil)

	backoff := retry.Backoff{Min: minCountPause, Max: refetchPause}
	for c.cluster.Leader() == c.self.Name {
		pause, err := c.round(ctx)
		if errors.Is(err, ErrListChanged) {
			pause, err = minCountPause, nil
		}
		if c.noteResult(err); err != nil { // a change that is stored in part would wake this loop at once
			wakeup.Sleep(ctx, backoff.After(c.failures+3))
			pause = minCountPause
		}

		var again <-chan time.Time
		if pause > 0 {
			again = time.After(min(pause, backoff.Next()))
		}
		if !wakeup.Sleep(ctx, minCountPause) {
			return
		}

		select {
		case <-again:
			continue
		case <-changed:
		case <-stored:
		case <-c.recount:
		case <-ctx.Done():
			return
		}
		backoff.Reset()
	}
}

// noteResult records the result of a count, and reports a problem after repeated failures.
func (c *counter) noteResult(err error) {
	if c.failures++; err == nil {
		c.failures = 0
	} else {
		c.log.Debug("cannot count the peers lists", "error", err)
	}
	if c.failures < reportedFailures {
		err = nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.failure = err
}

// round counts once, and carries out the decision. It returns the longest pause until the next
// round, or 0 if no round is needed until something changes.
func (c *counter) round(ctx context.Context) (pause time.Duration, err error) {
	if err := c.barrier(ctx); err != nil { // a new leader may not have applied the last count
		return 0, err
	}
	s := c.cluster.ListState()
	if s.Revision == 0 {
		_, _, first := c.Lists()
		c.last = state.ListCount{Counted: entriesOf(first).hashes()}
		return minCountPause, c.write(ctx, func(ctx context.Context) error { return c.cluster.ProposePeers(ctx, first, 0) })
	}

	// A new cluster's first list also serves as its first count, so most clusters never store the
	// count's key. An inherited list (Replicated.Inherited) is different: the key is stored while
	// that flag is still set, with the first count or with the voters that the count waits for.
	c.hadKey = c.hadKey || s.Count.Revision != 0
	implied := !c.hadKey && !s.Inherited && s.Revision == 1
	if implied {
		c.last = state.ListCount{Counted: entriesOf(s.Agreed).hashes()}
	} else if s.Count.Counted != nil || s.Count.Claimed != nil {
		c.last = s.Count.ListCount
	}
	c.last.Commanded = s.Count.Commanded // a command can store the key before the leader does

	confirmed := c.confirmClaim(ctx)
	f := c.gather(ctx, s)
	d := decide(f)
	if f.busy = c.cluster.AnnounceOmitted(ctx, d.dueMembers(f)); len(f.busy) > 0 {
		d = decide(f)
	}
	c.omissions = d.omissions

	// Drain the nodes before removing them. That takes a while, so the next round decides again.
	removed := Removed(s.Agreed, d.list)
	undrained := slices.DeleteFunc(slices.Clone(removed), func(p *peers.Peer) bool {
		return !f.runs(p.Name) || slices.Contains(c.drained, p.Name)
	})
	if c.drained = namesOf(removed); len(undrained) > 0 {
		c.cluster.Drain(ctx, undrained)
		return minCountPause, nil
	}

	have := s.Count.ListCount
	hasSeat := func(voter string) bool { return !f.reports[voter].None }
	// A cluster whose voters have no lists does not need the key either.
	if implied || have.Counted == nil && !slices.ContainsFunc(s.Voters, hasSeat) {
		have = c.last
	}
	commit := func(last, next state.ListCount) error {
		if Same(d.list, s.Agreed) && next.Equal(have) && d.pending.Equal(s.Pending) && !s.Count.Provisional {
			return nil
		}
		s.Count.ListCount = last
		return c.write(ctx, func(ctx context.Context) error { return c.cluster.CommitCount(ctx, s, d.list, next, d.pending) })
	}
	// The record of outdated lists must not hold up an edit if there is no room for it.
	if err = commit(c.last, d.count); errors.Is(err, ErrCountRefused) {
		err = commit(c.last.Essential(), d.count.Essential())
	}

	switch {
	case len(removed) > 0: // the next round withdraws the announcements
		return minCountPause, err
	case slices.ContainsFunc(d.pending.Leaving, func(l state.Leaver) bool { return l.Hold == "" }):
		return removalPause, err
	case c.differs || !confirmed || len(d.concerned)+len(d.count.Contested) > 0 || slices.ContainsFunc(s.Voters, f.isSilent):
		return refetchPause, err
	}
	return 0, err
}

// dueMembers returns the running members that the decision removes because the lists omit them.
func (d decision) dueMembers(f facts) []*peers.Peer {
	return slices.DeleteFunc(Removed(f.agreed, d.list), func(p *peers.Peer) bool {
		return !d.omissions[p.Name].runs || slices.Contains(f.nonmembers, p.Name)
	})
}

func (c *counter) write(ctx context.Context, commit func(context.Context) error) error {
	ctx, cancel := late.From(ctx).WithTimeout(ctx, writeTimeout, 2*late.Commit)
	defer cancel()
	return commit(ctx)
}

func namesOf(list []*peers.Peer) (names []string) {
	for _, p := range list {
		names = append(names, p.Name)
	}
	return names
}
