package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// failureJob kills or stops a server while requests wait for its replies. The same process does
// both, so that one clock measures the time.
type failureJob struct {
	PID     int
	Signal  syscall.Signal
	Pending int           // number of waiting requests
	Before  time.Duration // how long they wait before the signal
	Limit   time.Duration // how long to wait for their failure
}

// failureResult contains times since the signal.
type failureResult struct {
	Pending time.Duration // until all waiting requests have failed
	New     time.Duration // until a request that started after the signal has failed
}

// Run returns a *failureResult.
func (q *failureJob) Run(ctx context.Context, p process) (any, error) {
	a, ok := p.(requester)
	if !ok {
		return nil, fmt.Errorf("%T cannot send requests", p)
	}
	ctx, cancel := context.WithTimeout(ctx, q.Before+q.Limit)
	defer cancel()
	failures := make([]time.Time, q.Pending)
	errs := make([]error, q.Pending)
	var wg sync.WaitGroup
	for i := range failures {
		wg.Go(func() {
			errs[i] = a.requestHang(ctx)
			failures[i] = time.Now()
		})
	}
	defer wg.Wait()
	time.Sleep(q.Before)
	at := time.Now()
	if err := syscall.Kill(q.PID, q.Signal); err != nil {
		cancel()
		return nil, fmt.Errorf("signal %v to process %d: %w", q.Signal, q.PID, err)
	}
	for a.requestNow(ctx) == nil { // succeeds if it was sent before the connection broke
	}
	n := &failureResult{New: time.Since(at)}
	wg.Wait()
	for i, failed := range failures {
		switch {
		case errs[i] == nil:
			return nil, errAnswered
		case failed.Before(at):
			return nil, fmt.Errorf("a request failed before the signal: %w", errs[i])
		}
		n.Pending = max(n.Pending, failed.Sub(at))
	}
	if ctx.Err() != nil {
		return nil, errors.New("requests failed only when the job timed out")
	}
	return n, nil
}

// The metrics of killed and stopped servers.
const (
	killedPending = "peer killed to requests under way failed"
	killedNew     = "peer killed to new requests failed"
	stopped       = "peer stopped to requests under way failed"
	stoppedBeats  = "peer stopped to requests under way failed, in heartbeats"
)

// heartbeat is the default of transport/zmq. One metric is expressed in heartbeats.
const heartbeat = time.Second

// pendingRequests is the number of requests that wait when the server is killed or stopped.
const pendingRequests = 64

// measureFailures kills servers of the systems that detect it, and stops those of kith. The other
// systems detect a stopped server only when TCP does, after minutes.
func (b *bench) measureFailures() error {
	for round := range b.Kills {
		for _, system := range []string{"kith", "grpc", "tcp"} {
			if err := b.measureKill(system, round); err != nil {
				return err
			}
		}
	}
	for round := range (b.Kills + 3) / 4 { // fewer rounds, because each takes seconds and depends only on timers
		if err := b.measureStop(round); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) measureKill(system string, round int) error {
	sys := b.system(system)
	if sys == nil || !b.match(killedPending) && !b.match(killedNew) {
		return nil
	}
	n, err := b.runFailure(system, syscall.SIGKILL, round)
	if err != nil {
		return err
	}
	b.report.AddMetric(killedPending, "ms", sys, harness.Milliseconds(n.Pending))
	b.report.AddMetric(killedNew, "ms", sys, harness.Milliseconds(n.New))
	harness.Progress("peer killed, round %d of %d: %s %s, new requests %s", round+1, b.Kills, system, harness.FormatDuration(n.Pending), harness.FormatDuration(n.New))
	return nil
}

func (b *bench) measureStop(round int) error {
	sys := b.system("kith")
	if sys == nil || !b.match(stopped) && !b.match(stoppedBeats) {
		return nil
	}
	n, err := b.runFailure("kith", syscall.SIGSTOP, round)
	if err != nil {
		return err
	}
	b.report.AddMetric(stopped, "ms", sys, harness.Milliseconds(n.Pending))
	b.report.AddMetric(stoppedBeats, "", sys, float64(n.Pending)/float64(heartbeat))
	harness.Progress("peer stopped, round %d: %s", round+1, harness.FormatDuration(n.Pending))
	return nil
}

// runFailure starts a server and a client, sends the signal, and kills both.
func (b *bench) runFailure(system string, how syscall.Signal, round int) (*failureResult, error) {
	c, err := b.start(system, withLoad(system, requestKinds[system]), "")
	if err != nil {
		return nil, err
	}
	defer b.stop(c)
	q := &failureJob{PID: c.Servers[0].PID(), Signal: how, Pending: pendingRequests, Limit: harness.RecoveryTimeout,
		// Varies, because the result depends on when the last heartbeat was sent.
		Before: 100*time.Millisecond + time.Duration(round%10)*heartbeat/10}
	n := new(failureResult)
	return n, c.LoadGenerator.Call(q.Before+q.Limit+harness.DrainTimeout, "fail", q, n)
}
