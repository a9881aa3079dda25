package harness

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
)

const (
	limitSamples = 500
	limitBytes   = 512 // of a write and of a message
)

// Limit is the least time that a replicated write needs on this machine: a message to another
// server, a write to its disk, and the reply.
type Limit struct {
	Sync      time.Duration // of a write into a file that keeps its length, with fdatasync
	RoundTrip time.Duration // over TCP on the loopback interface
}

// Rate returns the writes per second of one caller.
func (l Limit) Rate() float64 { return 1 / (l.Sync + l.RoundTrip).Seconds() }

// String returns the writes per second of one caller, and the times.
func (l Limit) String() string {
	return fmt.Sprintf("%.0f writes per second (one fsync of %s and one round trip of %s)",
		l.Rate(), FormatDuration(l.Sync), FormatDuration(l.RoundTrip))
}

// PrintLimit measures the limit with a file in dir, and prints it.
func PrintLimit(w io.Writer, dir string) (Limit, error) {
	l, err := MeasureLimit(dir, 0)
	if err != nil {
		return l, fmt.Errorf("measure the limit for one caller: %w", err)
	}
	_, err = fmt.Fprintf(w, "limit for one caller: %s\n\n", l)
	return l, err
}

// MeasureLimit returns the medians of some hundred measurements. It uses a temporary file in dir.
// Unless distance is 0, a relay adds it to the round trip.
func MeasureLimit(dir string, distance time.Duration) (l Limit, err error) {
	if l.Sync, err = syncTime(dir); err != nil {
		return l, err
	}
	l.RoundTrip, err = roundTripTime(distance)
	return l, err
}

func syncTime(dir string) (time.Duration, error) {
	temporary, err := os.CreateTemp(dir, "limit-")
	if err != nil {
		return 0, err
	}
	defer os.Remove(temporary.Name())
	temporary.Close()

	f, err := disk.System{}.Open(temporary.Name())
	if err != nil {
		return 0, err
	}
	defer f.Close()

	sector := make([]byte, limitBytes)
	for i := range int64(limitSamples) {
		if _, err := f.WriteAt(sector, i*limitBytes); err != nil {
			return 0, err
		}
	}
	if err := f.Sync(); err != nil {
		return 0, err
	}

	sector[0] = 1
	return medianTime(func(i int64) error {
		_, err := f.WriteAt(sector, i*limitBytes)
		return errors.Join(err, f.Sync())
	})
}

func roundTripTime(distance time.Duration) (time.Duration, error) {
	ln, err := net.Listen("tcp", loopback(0))
	if err != nil {
		return 0, err
	}

	var echo sync.WaitGroup
	defer echo.Wait()
	defer ln.Close()
	echo.Go(func() {
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		defer conn.Close()

		message := make([]byte, limitBytes)
		for err == nil {
			if _, err = io.ReadFull(conn, message); err == nil {
				_, err = conn.Write(message)
			}
		}
	})

	addr := ln.Addr().String()
	if distance > 0 {
		var stop func()
		if addr, stop, err = startRelay(addr, distance); err != nil {
			return 0, err
		}
		defer stop()
	}
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return 0, err
	}
	defer conn.Close()

	message := make([]byte, limitBytes)
	return medianTime(func(int64) error {
		_, err := conn.Write(message)
		if err == nil {
			_, err = io.ReadFull(conn, message)
		}
		return err
	})
}

// medianTime returns the median duration of limitSamples calls.
func medianTime(do func(i int64) error) (time.Duration, error) {
	times := make([]time.Duration, limitSamples)
	for i := range times {
		begun := time.Now()
		if err := do(int64(i)); err != nil {
			return 0, err
		}
		times[i] = time.Since(begun)
	}
	return Median(times), nil
}
