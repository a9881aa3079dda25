package replica

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"
)

const (
	// terminalPoll is the time between two checks of the terminal.
	terminalPoll = time.Second
	// hangUpSpan is the longest time between noticing the loss of a terminal and receiving its
	// SIGHUP. Either can come first.
	hangUpSpan = 3 * time.Second
)

// awaitHangUp blocks until the process loses its terminal or ctx ends, and reports whether a SIGHUP
// has come with that loss. Any other SIGHUP asks for a reload, even in a process that has outlived
// its terminal. Without a terminal, awaitHangUp returns false at once.
func awaitHangUp(ctx context.Context, hangUps <-chan os.Signal) bool {
	if openTerminal() != nil {
		return false
	}

	var last time.Time // when the last SIGHUP arrived
	for poll := time.Tick(terminalPoll); !errors.Is(openTerminal(), syscall.ENXIO); {
		select {
		case <-hangUps:
			last = time.Now()
		case <-poll:
		case <-ctx.Done():
			return false
		}
	}
	if time.Since(last) < hangUpSpan {
		return true
	}

	select {
	case <-hangUps:
		return true
	case <-time.After(hangUpSpan):
	case <-ctx.Done():
	}
	return false
}

// openTerminal opens and closes the controlling terminal. The error is ENXIO if there is none.
func openTerminal() error {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return err
	}
	return terminal.Close()
}
