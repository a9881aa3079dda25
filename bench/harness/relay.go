package harness

import (
	"bytes"
	"context"
	"net"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/ticker"
)

// startRelay forwards TCP connections to target, and delays each direction by half of roundTrip. It
// returns its address. stop closes the connections and waits for their goroutines.
func startRelay(target string, roundTrip time.Duration) (addr string, stop func(), err error) {
	ln, err := net.Listen("tcp", loopback(0))
	if err != nil {
		return "", nil, err
	}

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for {
			in, err := ln.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", target)
			if err != nil {
				in.Close()
				continue
			}

			context.AfterFunc(ctx, func() { in.Close(); out.Close() })
			running.Go(func() { copyDelayed(out, in, roundTrip/2) })
			running.Go(func() { copyDelayed(in, out, roundTrip/2) })
		}
	})
	return ln.Addr().String(), func() { ln.Close(); cancel(); running.Wait() }, nil
}

// copyDelayed copies until from ends, and closes to. It keeps reading while earlier data waits.
func copyDelayed(to, from net.Conn, delay time.Duration) {
	defer to.Close()
	timer := ticker.NewTimer(context.Background())
	defer timer.Close()

	type segment struct {
		data []byte
		due  time.Time
	}
	segments := make(chan segment, 1024)
	go func() {
		defer close(segments)
		for buf := make([]byte, 64<<10); ; {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			segments <- segment{bytes.Clone(buf[:n]), time.Now().Add(delay)}
		}
	}()

	for s := range segments {
		timer.SleepUntil(s.due)
		if _, err := to.Write(s.data); err != nil {
			from.Close()
		}
	}
}
