//go:build linux

package e2e

import (
	"slices"
	"sync"
	"sync/atomic"
)

// cost is what a fault has taken from sound hosts.
type cost struct {
	sessions  int
	elections uint64 // new terms
}

// meterCost gives each host a lock, whose end shows the end of its session. stop returns the cost
// since then and releases the locks; call it when all hosts serve.
func (c *hosts) meterCost() (stop func(sound []string) cost) {
	c.T.Helper()
	holders, lost := make([]*Holder, len(c.Names)), make([]atomic.Bool, len(c.Names))

	var watchers sync.WaitGroup
	for i, name := range c.Names {
		c.Eventually("a lock on "+name, func() bool {
			holders[i], _ = c.Contender(i).Acquire(Queue{Name: "kept-" + name, Limit: 1}, progressLimit)
			return holders[i] != nil
		})
		watchers.Go(func() {
			holders[i].WaitEnd()
			lost[i].Store(true)
		})
	}
	before := c.term()

	return func(sound []string) cost {
		total := cost{elections: max(c.term(), before) - before}
		for i, name := range c.Names {
			if lost[i].Load() && holders[i].Process.Running() && slices.Contains(sound, name) {
				total.sessions++
			}
			_ = holders[i].Release() // it may be lost
		}

		watchers.Wait()
		return total
	}
}

// term returns the highest term of the voters.
func (c *hosts) term() (term uint64) {
	for _, name := range c.voters {
		s, _ := c.Status(name)
		term = max(term, s.Term)
	}
	return term
}
