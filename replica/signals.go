package replica

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// signalEcho is how long further signals count as the first one.
const signalEcho = time.Second

// withSignals returns a child of ctx that the first SIGTERM or SIGINT ends. A second signal kills the
// process. release ends the handling of signals.
func withSignals(ctx context.Context, log *slog.Logger) (_ context.Context, release func()) {
	// A shell starts background jobs with SIGINT ignored, and signal.Stop restores that.
	ignored := map[os.Signal]bool{os.Interrupt: signal.Ignored(os.Interrupt), syscall.SIGTERM: signal.Ignored(syscall.SIGTERM)}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)

	ctx, cancel := context.WithCancelCause(ctx)
	released := make(chan struct{})
	var echoEnd time.Time // zero until the first signal

	var watching sync.WaitGroup
	watching.Go(func() {
		for {
			select {
			case <-released:
				return
			case sig := <-signals:
				if echoEnd.IsZero() {
					echoEnd = time.Now().Add(signalEcho)
					cancel(fmt.Errorf("signal: %v", sig))
				} else if time.Now().After(echoEnd) {
					logLast(log, slog.LevelWarn, "a second signal cuts the stop short", "signal", sig.String())
					signal.Stop(signals)
					if ignored[sig] {
						sig = os.Kill
					}
					raise(sig)
					return
				}
			}
		}
	})

	return ctx, func() {
		close(released)
		watching.Wait()
		cancel(nil)

		// After a quick stop, a duplicate must not kill the process on its way out.
		if echo := time.Until(echoEnd); echo > 0 {
			time.AfterFunc(echo, func() { signal.Stop(signals) })
		} else {
			signal.Stop(signals)
		}
	}
}

// raise sends a signal to this process again, which no longer handles it.
func raise(sig os.Signal) {
	self, err := os.FindProcess(os.Getpid())
	if err == nil && self.Signal(sig) != nil {
		_ = self.Kill() // Windows can send no other signal
	}
}
