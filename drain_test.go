package kith_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/transport"
)

func TestLeaveLogsUnhandledMessages(t *testing.T) {
	for _, how := range []string{"works", "is removed", "fails", "panics", "waits", "hangs"} {
		t.Run("the handler "+how, func(t *testing.T) {
			var logged process.Output
			options := kithtest.Options{
				Logger:     slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn})),
				Conditions: memnet.Conditions{Delay: time.Millisecond},
			}
			kithtest.Virtual(t, 3, options, func(t *testing.T, c *kithtest.Cluster) {
				var lost atomic.Int64
				handler := func(ctx context.Context, _ transport.Message) (none transport.Message, _ error) {
					switch how {
					case "works":
						lost.Add(-1)
					case "fails":
						return none, errors.New("the database is closed")
					case "panics":
						panic("send on closed channel")
					case "waits":
						<-ctx.Done()
					case "hangs":
						<-t.Context().Done()
					}
					return none, nil
				}

				sender, receiver := c.Node("alpha"), c.Node("bravo")
				err := errors.Join(
					receiver.Handle("order", handler, transport.Concurrency(2)),
					sender.Send(t.Context(), "bravo", "lost-before-the-stop", nil),
				)
				if err != nil {
					t.Fatal(err)
				}
				if time.Sleep(time.Minute + time.Second); how == "is removed" { // no message waits for its handler any more
					receiver.Unhandle("order")
				}

				ctx, cancel := context.WithCancel(t.Context())
				var sending sync.WaitGroup
				sending.Go(func() {
					for time.Sleep(time.Millisecond); sender.Send(ctx, "bravo", "order", nil) == nil; {
						lost.Add(1)
						time.Sleep(20 * time.Millisecond)
					}
				})
				c.Leave("bravo")
				cancel()
				sending.Wait()

				n, loses := lost.Load(), how != "works"
				if n > 0 != loses || logged.Contains("were not handled") != loses || loses && !logged.Contains(fmt.Sprintf("messages=%d remedy=", n)) {
					t.Errorf("%d messages are lost, and the log has:\n%s", n, &logged)
				}
			})
		})
	}
}
