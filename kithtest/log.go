package kithtest

import (
	"context"
	"log/slog"
	"sync"
)

// BlockLog makes the log handler of a node block, as when its collector hangs and the pipe is full.
// It lasts until Heal, also across Restart. It also applies to a logger of Options.Configure.
func (c *Cluster) BlockLog(name string) {
	c.t.Helper()
	c.Addr(name) // fails the test if there is no such node
	c.logs.block(name)
}

// logGates decide which nodes can log. The zero value lets all nodes log.
type logGates struct {
	held sync.WaitGroup // the records that a gate has stopped and that are not written yet

	mu     sync.Mutex               // guards closed
	closed map[string]chan struct{} // by node; the channel is closed when the gate opens
}

func (g *logGates) block(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()

	if g.closed == nil {
		g.closed = make(map[string]chan struct{})
	}
	if g.closed[name] == nil {
		g.closed[name] = make(chan struct{})
	}
}

func (g *logGates) openAll() {
	g.mu.Lock()
	defer g.mu.Unlock()

	for _, opened := range g.closed {
		close(opened)
	}
	clear(g.closed)
}

// pass calls write as soon as the gate of a node is open.
func (g *logGates) pass(name string, write func() error) error {
	g.mu.Lock()
	opened := g.closed[name]
	if opened != nil {
		g.held.Add(1)
		defer g.held.Done()
	}
	g.mu.Unlock()

	if opened != nil {
		<-opened
	}
	return write()
}

// gatedHandler is the log handler of a node behind its gate.
type gatedHandler struct {
	slog.Handler
	gates *logGates
	name  string
}

func (h gatedHandler) Handle(ctx context.Context, r slog.Record) error {
	return h.gates.pass(h.name, func() error { return h.Handler.Handle(ctx, r) })
}

func (h gatedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return gatedHandler{h.Handler.WithAttrs(attrs), h.gates, h.name}
}

func (h gatedHandler) WithGroup(group string) slog.Handler {
	return gatedHandler{h.Handler.WithGroup(group), h.gates, h.name}
}
