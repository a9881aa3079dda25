package programs

import (
	"context"
	"testing"
	"time"

	"github.com/kith-go/kith/kv"
)

// A booking reads all seats, asks another service, and commits unless a seat has changed. None does,
// but the offers expire.
func TestBookingsInExpiry(t *testing.T) {
	run(t, func(p *program) {
		end, keys := p.writeOffers(), p.Node("charlie").KV()
		time.Sleep(time.Until(end) - time.Second)

		p.forget()
		defer p.pool(1, 5*time.Second, func(ctx context.Context, _ int) error {
			seats, err := keys.List(ctx, "seat/")
			if err != nil {
				return err
			}
			time.Sleep(100 * time.Millisecond)
			_, err = keys.Set(ctx, "seat/1", nil, kv.IfUnchanged("seat/", seats.Revision))
			return err
		})()
		time.Sleep(2 * time.Second)
	})
}
