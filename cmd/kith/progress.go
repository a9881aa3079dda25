package main

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/phrase"
)

// progressInterval is the time between two updates of a progress line. Shorter work shows none.
const progressInterval = 250 * time.Millisecond

// progress counts the bytes that are written to it, and shows their number in one line.
type progress struct {
	bytes atomic.Int64

	ended   chan struct{}
	showing sync.WaitGroup
}

// showProgress returns a progress that is shown if standard error is a terminal. total is 0 if it
// is unknown. Call end before anything else is printed.
func (a *app) showProgress(verb string, total int64) *progress {
	p := &progress{ended: make(chan struct{})}
	if isTerminal(a.stderr) {
		p.showing.Go(func() { p.show(a.stderr, verb, total) })
	}
	return p
}

// Write implements [io.Writer].
func (p *progress) Write(data []byte) (int, error) {
	p.bytes.Add(int64(len(data)))
	return len(data), nil
}

// end removes the line.
func (p *progress) end() {
	close(p.ended)
	p.showing.Wait()
}

func (p *progress) show(terminal io.Writer, verb string, total int64) {
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()

	width := 0
	for {
		select {
		case <-tick.C:
		case <-p.ended:
			if width > 0 {
				fmt.Fprintf(terminal, "\r%*s\r", width, "")
			}
			return
		}

		done := p.bytes.Load()
		if done == 0 {
			continue // another program of the pipeline may be asking for a passphrase
		}

		line := verb + " " + phrase.Size(done)
		if total > 0 {
			line += fmt.Sprintf(" of %s (%d%%)", phrase.Size(total), 100*done/total)
		}
		width = max(width, len(line))
		fmt.Fprintf(terminal, "\r%-*s", width, line)
	}
}
