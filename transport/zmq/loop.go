//go:build cgo

package zmq

import (
	"fmt"
	"sync"
	"time"

	libzmq "github.com/pebbe/zmq4"
)

const (
	wakeEndpoint = "inproc://wake"
	// retryDelay is the maximum pause before another attempt to send a message for which libzmq had no room.
	retryDelay = 5 * time.Millisecond
)

// loop is the goroutine that uses all sockets.
type loop struct {
	context  *libzmq.Context
	done     chan struct{}
	handlers map[*libzmq.Socket]func() // called when there is something to receive
	poller   *libzmq.Poller
	retries  []func() // called in the next iteration
	woken    *libzmq.Socket

	mu       sync.Mutex
	wake     *libzmq.Socket // guarded by mu, like the fields below
	posted   []func()
	waiting  bool // the goroutine waits for sockets, and must be woken
	stopping bool
}

func newLoop(ctx *libzmq.Context) (l *loop, err error) {
	l = &loop{context: ctx, done: make(chan struct{}), handlers: map[*libzmq.Socket]func(){}, poller: libzmq.NewPoller()}
	if l.woken, err = l.open(libzmq.PAIR, func(z *libzmq.Socket) error { return z.Bind(wakeEndpoint) }); err != nil {
		return nil, err
	}
	l.wake, err = l.open(libzmq.PAIR, func(z *libzmq.Socket) error { return z.Connect(wakeEndpoint) })
	l.handle(l.woken, func() { drain(l.woken) })
	return l, err
}

// open creates a socket and sets it up. Only the loop's goroutine may use the socket.
func (l *loop) open(kind libzmq.Type, setUp ...func(*libzmq.Socket) error) (*libzmq.Socket, error) {
	z, err := l.context.NewSocket(kind)
	if err != nil {
		return nil, fmt.Errorf("creating a socket: %w", err)
	}
	for _, f := range setUp {
		if err := f(z); err != nil {
			z.Close()
			return nil, fmt.Errorf("setting up a socket: %w", err)
		}
	}
	return z, nil
}

// handle calls f whenever the socket has something to receive; f must receive all waiting messages.
func (l *loop) handle(z *libzmq.Socket, f func()) {
	l.handlers[z] = f
	l.poller.Add(z, libzmq.POLLIN)
}

// close closes a socket that was given to handle.
func (l *loop) close(z *libzmq.Socket) {
	delete(l.handlers, z)
	_ = l.poller.RemoveBySocket(z)
	z.Close()
}

func drain(z *libzmq.Socket) {
	for {
		if _, err := z.RecvBytes(libzmq.DONTWAIT); err != nil {
			return
		}
	}
}

// post runs f in the loop's goroutine. After stop it discards f. It does not block.
func (l *loop) post(f func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopping {
		return false
	}
	l.posted = append(l.posted, f)
	l.wakeLocked()
	return true
}

func (l *loop) wakeLocked() {
	if l.waiting {
		l.waiting = false
		_, _ = l.wake.SendBytes(nil, libzmq.DONTWAIT)
	}
}

// retry runs f after retryDelay, or earlier if the loop has other work. Only the loop's goroutine calls it.
func (l *loop) retry(f func()) { l.retries = append(l.retries, f) }

func (l *loop) start() { go l.run() }

// stop ends the goroutine, once the functions posted earlier have run, and closes all sockets. It
// returns false if it was called before.
func (l *loop) stop() bool {
	l.mu.Lock()
	first := !l.stopping
	l.stopping = true
	l.wakeLocked()
	l.mu.Unlock()
	<-l.done
	return first
}

func (l *loop) run() {
	defer close(l.done)
	defer l.closeSockets()
	for {
		for _, f := range l.take() {
			f()
		}
		timeout, stopping := l.wait()
		if stopping {
			return
		}
		ready, err := l.poller.Poll(timeout)
		if err != nil {
			ready = nil // happens only if a bug has left a closed socket in the poller
		}
		l.mu.Lock()
		l.waiting = false
		l.mu.Unlock()
		for _, r := range ready {
			if f := l.handlers[r.Socket]; f != nil { // nil if another handler has closed the socket
				f()
			}
		}
		retries := l.retries
		l.retries = nil
		for _, f := range retries {
			f()
		}
	}
}

func (l *loop) take() (posted []func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	posted, l.posted = l.posted, nil
	return posted
}

// wait returns for how long to wait for sockets. From now on, post wakes the goroutine.
func (l *loop) wait() (timeout time.Duration, stopping bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case len(l.posted) > 0:
		return 0, false
	case l.stopping:
		return 0, true
	}
	l.waiting = true
	if len(l.retries) > 0 {
		return retryDelay, false
	}
	return -1, false
}

// closeSockets closes all sockets. Nothing uses them any more.
func (l *loop) closeSockets() {
	for z := range l.handlers {
		z.Close()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.wake != nil { // nil if newLoop failed
		l.wake.Close()
	}
}
