package doctor

import (
	"maps"
	"sync"
	"time"
)

const (
	// greetingLasts is how long a connection from a node proves that it runs. Gossip needs less to
	// spread the news of its start.
	greetingLasts = 5 * time.Second
	// maxGreetings bounds the nodes that are remembered.
	maxGreetings = 256
)

// Greetings remembers which nodes have just connected to this one. The zero value is empty. It is
// safe for concurrent use.
type Greetings struct {
	mu   sync.Mutex // guards last
	last map[string]time.Time
}

// Add notes that a node has connected.
func (g *Greetings) Add(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()

	if g.last == nil {
		g.last = make(map[string]time.Time)
	}
	if len(g.last) >= maxGreetings {
		maps.DeleteFunc(g.last, func(_ string, at time.Time) bool { return time.Since(at) > greetingLasts })
	}
	if len(g.last) < maxGreetings {
		g.last[name] = time.Now()
	}
}

// Recent reports whether a node has connected within the last seconds.
func (g *Greetings) Recent(name string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()

	at, ok := g.last[name]
	return ok && time.Since(at) <= greetingLasts
}
