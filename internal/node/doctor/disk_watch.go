package doctor

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// diskPause is the time between two readings of the free space.
const diskPause = 10 * time.Second

// diskWatch keeps the free space of a disk for the status and the metrics, which must not wait for
// the disk. It is safe for concurrent use.
type diskWatch struct {
	guard Guard[*int64]
	bytes atomic.Pointer[int64] // nil while it is unknown
}

// run calls measure at intervals until ctx ends, and returns then even if the disk hangs.
func (w *diskWatch) run(ctx context.Context, measure func() (free int64, ok bool)) {
	for pause := time.Duration(0); wakeup.Sleep(ctx, pause); pause = diskPause {
		free, _ := w.guard.Do(ctx, func() (*int64, error) { // nil after an error
			if free, ok := measure(); ok {
				return &free, nil
			}
			return nil, nil
		})
		w.bytes.Store(free)
	}
}

// free returns the last reading in bytes, -1 if there is none. It does not block.
func (w *diskWatch) free() int64 {
	if free := w.bytes.Load(); free != nil {
		return *free
	}
	return -1
}
