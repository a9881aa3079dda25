package forward

import (
	"context"
	"sync"

	"github.com/kith-go/kith/internal/api/duty"
)

// drains counts the moves in progress for each duty of a node. The zero value is ready.
type drains struct {
	mu     sync.Mutex
	byDuty map[duty.ID]int
}

// begin counts a move until ctx ends.
func (d *drains) begin(ctx context.Context, id duty.ID) {
	d.add(id, 1)
	context.AfterFunc(ctx, func() { d.add(id, -1) })
}

func (d *drains) add(id duty.ID, n int) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.byDuty == nil {
		d.byDuty = make(map[duty.ID]int)
	}
	if d.byDuty[id] += n; d.byDuty[id] == 0 {
		delete(d.byDuty, id)
	}
}

func (d *drains) has(id duty.ID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()

	return d.byDuty[id] > 0
}
