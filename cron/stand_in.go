package cron

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kv"
)

// A stand-in makes the calls of a job whose group is empty, because the limits of the cluster
// permit no further session or slot. It needs neither: it claims a fire time by a write that
// depends on the revision of the job's key.
//
// While its calls are in progress, it holds a lease: the record is marked as leased, and is written
// again and again. Other nodes wait until the mark is gone, or the key has not changed for leaseTTL.
// The stand-in cancels its calls before that.
const (
	leaseTTL     = 10 * time.Second
	leaseUsable  = leaseTTL * 8 / 10 // from when a write was sent
	leaseRenewal = leaseTTL / 5
)

// errHasLeader means that a stand-in is not needed.
var errHasLeader = errors.New("the job has a leader")

// standIn makes the calls that are due, if the job has no leader, and waits for their end.
func (s *Schedule) standIn(scheduling context.Context, j *job) error {
	l := s.newLeader(context.WithoutCancel(s.ctx), j)
	defer l.close()
	l.lease = time.AfterFunc(leaseUsable, l.resign)
	l.lease.Stop() // until the first write
	defer l.lease.Stop()

	err := l.lead(scheduling)
	if _, lost := errors.AsType[*kv.ConflictError](err); lost || errors.Is(err, errHasLeader) {
		s.problems.clear(j)
		return nil
	}
	return err
}

// isStandIn reports whether l leads without being a member of the job's group.
func (l *leader) isStandIn() bool { return l.lease != nil }

// checkNoMembers returns errHasLeader if the group has a member that joined up to the revision.
func (l *leader) checkNoMembers(revision kv.Revision) error {
	members, err := l.owner.node.Group(l.store.key).Members(l.term)
	if slices.ContainsFunc(members, func(m group.MemberInfo) bool { return m.Token <= uint64(revision) }) {
		return errHasLeader
	}
	return err
}

// confirmClaim checks that the last write of a stand-in counts. The leader of the group overwrites
// the record without checking its revision, so a member that joined before the write may have
// missed the claim.
func (l *leader) confirmClaim() error {
	if !l.isStandIn() {
		return nil
	}
	if err := l.checkNoMembers(l.store.revision); err != nil {
		return err
	}

	entry, err := l.store.keys.Get(l.term, l.store.key)
	if err == nil && entry.Revision != l.store.revision { // the member has left already
		return errHasLeader
	}
	return err
}

// readUnleased returns the job's record as soon as no stand-in holds a lease on it, and the
// revision of the cluster.
func (l *leader) readUnleased(ctx context.Context) (record, kv.Revision, error) {
	var seen kv.Revision
	var since time.Time
	for {
		asked := time.Now()
		r, revision, err := l.store.read(ctx)
		switch {
		case err != nil || !r.Leased:
			return r, revision, err
		case l.store.revision != seen:
			seen, since = l.store.revision, time.Now()
		case asked.Sub(since) >= leaseTTL:
			return r, revision, nil
		}

		if !wakeup.Sleep(ctx, retryDelay) {
			return record{}, 0, context.Cause(ctx)
		}
	}
}
