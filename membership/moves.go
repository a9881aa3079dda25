package membership

import (
	"sync"

	"github.com/kith-go/kith/internal/wakeup"
)

// droppedMoves remembers the members whose new address memberlist has dropped, because it still had
// them alive at the former one. When it learns of that death, gossip has stopped repeating the address.
// It is safe for concurrent use.
type droppedMoves struct {
	due chan struct{} // capacity 1: memberlist would now accept an address that it has dropped

	mu    sync.Mutex // guards names
	names map[string]bool
}

func newDroppedMoves() *droppedMoves {
	return &droppedMoves{due: make(chan struct{}, 1), names: make(map[string]bool)}
}

func (d *droppedMoves) add(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.names[name] = true
}

// ended takes the news that a member has failed or left.
func (d *droppedMoves) ended(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.names[name] {
		delete(d.names, name)
		wakeup.Signal(d.due)
	}
}
