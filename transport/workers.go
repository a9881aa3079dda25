package transport

import "sync"

// workerPool runs handlers on goroutines that it reuses, since a new goroutine has to grow its stack for every short
// call. Measured gain: about 50 % more requests per second with 64 callers and more.
//
// While calls wait, one worker at a time is woken. If that worker takes a call and more calls wait, it
// wakes the next worker. So no call waits for a handler to return, and a burst of short calls does not wake a
// goroutine for each.
type workerPool struct {
	goroutines *sync.WaitGroup

	mu      sync.Mutex
	closed  bool
	waiting fifo[*call]
	coming  bool            // a worker was woken and has not taken a call yet
	idle    []chan struct{} // each has room for one signal; the last one is used first
}

const maxIdleWorkers = defaultConcurrency

// run starts a call. It does not block.
func (p *workerPool) run(c *call) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting.push(c)
	p.wakeLocked()
}

// wakeLocked wakes a worker for the waiting calls, unless one was woken already.
func (p *workerPool) wakeLocked() {
	if p.coming || p.waiting.len() == 0 {
		return
	}
	p.coming = true
	if last := len(p.idle) - 1; last >= 0 {
		p.idle[last] <- struct{}{}
		p.idle = p.idle[:last]
		return
	}
	p.goroutines.Go(p.work)
}

// work is the goroutine of a worker.
func (p *workerPool) work() {
	wake := make(chan struct{}, 1)
	for arrived := true; ; arrived = false {
		c := p.next(wake, arrived)
		if c == nil {
			return
		}
		c.service.work(c)
	}
}

// next returns the next call, and waits for one if necessary. It returns nil if the worker is not needed any more.
func (p *workerPool) next(wake chan struct{}, arrived bool) *call {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		if arrived {
			p.coming = false
		}
		if c, ok := p.waiting.pop(); ok {
			p.wakeLocked()
			return c
		}
		if p.closed || len(p.idle) == maxIdleWorkers {
			return nil
		}
		p.idle = append(p.idle, wake)
		p.mu.Unlock()
		_, arrived = <-wake
		p.mu.Lock()
		if !arrived {
			return nil
		}
	}
}

// close ends idle workers now and busy workers after their calls.
func (p *workerPool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, wake := range p.idle {
		close(wake)
	}
	p.idle, p.closed = nil, true
}
