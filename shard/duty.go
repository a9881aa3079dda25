package shard

import "github.com/kith-go/kith/internal/api/duty"

// shardDuty is a shard as package forward sees it.
type shardDuty struct{ shard *Shard }

// ID implements duty.Shard.
func (d shardDuty) ID() duty.ID {
	return duty.ID{Name: d.shard.set.name, Count: d.shard.set.count, Index: d.shard.index}
}

// Hold implements duty.Shard. A hold counts as one running call.
func (d shardDuty) Hold() duty.Hold {
	s := d.shard
	defer s.signal()

	hold := duty.Hold{
		ID:      d.ID(),
		Token:   s.Token(),
		Context: s.calls,
		Ready:   func() bool { return !s.onTrial.Load() },
		Stamp:   s.newStamp,
		Release: func() {},
		Drained: s.draining,
		Owned:   s.ctx,
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	if s.closing == nil {
		if s.closing = make(chan struct{}); s.closed {
			close(s.closing)
		}
	}
	hold.Moving = s.closing

	if !s.closed {
		s.running++
		hold.Release = s.endCall
	}
	return hold
}
