package kithtest

import (
	"sync"
	"time"
)

// SetSchedulingDelay delays everything that the named node does, as if its program kept all
// processors busy. For comparison, Go's scheduler adds about 20 ms for each computing goroutine per
// processor, so 50 such goroutines cause a delay of one second.
//
// A goroutine of the node that waits for the network, a message or an fsync resumes after the event
// plus the delay, and then finds everything that has arrived meanwhile. Go's timers and channels
// are not delayed, and neither are the goroutines of the test.
//
// The delay lasts through restarts, until Heal or a call with a delay of 0. Both also end the waits
// in progress. SetSchedulingDelay needs a virtual cluster.
func (c *Cluster) SetSchedulingDelay(name string, delay time.Duration) {
	c.t.Helper()
	c.Network()  // fails the test on loopback
	c.Addr(name) // or if there is no such node
	c.delays.set(name, delay)
}

// delayable is a part of a machine in which goroutines wait for a processor.
type delayable func(delay time.Duration)

// schedulingDelays has the delay of each node, and passes it on to the node's latest machine.
type schedulingDelays struct {
	mu    sync.Mutex
	delay map[string]time.Duration
	parts map[string][]delayable
}

func newSchedulingDelays() *schedulingDelays {
	return &schedulingDelays{delay: make(map[string]time.Duration), parts: make(map[string][]delayable)}
}

// attach replaces the machine of a node.
func (s *schedulingDelays) attach(name string, parts ...delayable) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.parts[name] = parts
	s.setLocked(name, s.delay[name])
}

func (s *schedulingDelays) set(name string, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setLocked(name, delay)
}

func (s *schedulingDelays) heal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.delay {
		s.setLocked(name, 0)
	}
}

func (s *schedulingDelays) setLocked(name string, delay time.Duration) {
	s.delay[name] = delay
	for _, setDelay := range s.parts[name] {
		setDelay(delay)
	}
}
