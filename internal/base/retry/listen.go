package retry

import (
	"context"
	"time"

	"github.com/kith-go/kith/internal/base/sockerr"
)

// inUseTimeout is how long Listen tries an address that is in use.
const inUseTimeout = 250 * time.Millisecond

// Listen calls listen, and retries for a quarter of a second while the address is in use. It
// returns the last result. A socket that this process has just closed may still be open in a child
// process that has not loaded its program yet. If the address stays in use, the error matches
// ErrInUse.
func Listen[T any](ctx context.Context, listen func() (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, inUseTimeout)
	defer cancel()

	delays := Backoff{Min: time.Millisecond, Max: 20 * time.Millisecond}
	for {
		socket, err := listen()
		if !sockerr.InUse(err) {
			return socket, err
		}
		if !delays.Sleep(ctx) {
			return socket, InUse(err)
		}
	}
}
