package shard

import (
	"cmp"
	"time"
)

// moves is the state of a localMember that limits how many shards it hands over at a time.
type moves struct {
	active   int   // parts that count towards MaxMoves
	deferred []int // parts that wait until fewer are moving
}

// mayMove reports whether another move may begin.
func (m *localMember) mayMove() bool {
	share := m.set.count / max(len(m.view.Members()), 1)
	return m.moves.active < cmp.Or(m.set.maxMoves, max(share/16, 1))
}

// begin counts a part as moving, for at most limit.
func (v *moves) begin(p *part, limit time.Duration) {
	v.end(p)
	p.moveEnd, p.moving = time.Now().Add(limit), time.AfterFunc(limit, p.wake)
	v.active++
}

// check ends a move when the next owner has started, or when the move takes too long.
func (v *moves) check(p *part, lock lockView) {
	arrived := p.shard == nil && (lock.owner != 0 || lock.holderStarted)
	if arrived || passed(p.moveEnd) {
		v.end(p)
	}
}

func (v *moves) end(p *part) {
	if p.moving != nil {
		p.moving.Stop()
		p.moving = nil
		v.active--
	}
}

// postpone adds a part to v.deferred, unless it is already there.
func (v *moves) postpone(p *part) {
	if !p.deferred {
		p.deferred, v.deferred = true, append(v.deferred, p.index)
	}
}

// takeDeferred removes the part that has waited longest, and returns its index.
func (v *moves) takeDeferred() (index int) {
	index, v.deferred = v.deferred[0], v.deferred[1:]
	return index
}
