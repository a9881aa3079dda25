package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

const (
	valueSize    = 128 // bytes of a write
	stateSize    = 4 << 10
	writers      = 64
	writeTimeout = 10 * time.Second
	pollInterval = time.Millisecond

	// editPause is the least time between two edits, in which the servers finish their writes.
	editPause = 20 * time.Millisecond
)

// system is a client of a cluster that knows all of its servers.
type system interface {
	// put writes a key through any server.
	put(ctx context.Context, key string, value []byte) error
	// forget prepares the replacement of a lost server, if that is needed.
	forget(ctx context.Context, node int) error
	// votes reports whether the server that replaces a lost one votes, and makes it do so if that is needed.
	votes(ctx context.Context, node int) (bool, error)
	// edit makes the n-th edit of the list of peers, and sees reports whether the server has applied it.
	edit(ctx context.Context, n int) error
	sees(ctx context.Context, node, n int) (bool, error)
}

// client is what the jobs of a process use.
type client struct {
	harness.Prober
	system      // nil in servers
	load   load // of a load generator
	// isAlive reports whether a server's list of members has another server as alive. It is nil in
	// other processes.
	isAlive func(name string) bool
}

// load is a constant rate of writes. Its methods must not be called concurrently.
type load struct {
	stop    context.CancelFunc
	began   time.Time
	wg      sync.WaitGroup
	samples [writers]harness.Sample
	edits   int // of the list of peers, so far
}

// write writes at regular times, and counts late writes from when they were due.
func (l *load) write(ctx context.Context, to system, s *harness.Sample, first, interval time.Duration) {
	value := make([]byte, valueSize)
	for due := l.began.Add(first); ; due = due.Add(interval) {
		select {
		case <-time.After(time.Until(due)):
		case <-ctx.Done():
			return
		}
		binary.LittleEndian.PutUint64(value, rand.Uint64()) // makes the value unique
		err := within(ctx, func(ctx context.Context) error {
			return to.put(ctx, fmt.Sprintf("load/%04d", rand.IntN(10_000)), value)
		})
		if err == nil {
			s.Latency.Add(time.Since(due), 1)
		} else if s.Failed++; s.Error == "" {
			s.Error = err.Error()
		}
	}
}

// within calls write with a timeout. The end of ctx does not interrupt it.
func within(ctx context.Context, write func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout)
	defer cancel()
	return write(ctx)
}

// startJob starts to write, and stopJob stops that.
type startJob struct{ Rate int }

// Run returns no result.
func (j *startJob) Run(ctx context.Context, c *client) (any, error) {
	l := &c.load
	ctx, l.stop = context.WithCancel(ctx)
	l.began, l.samples = time.Now(), [writers]harness.Sample{}
	each := time.Second / time.Duration(j.Rate)
	for i := range l.samples {
		l.wg.Go(func() { l.write(ctx, c, &l.samples[i], time.Duration(i)*each, writers*each) })
	}
	return nil, nil
}

type stopJob struct{}

// Run returns a *harness.Sample.
func (*stopJob) Run(_ context.Context, c *client) (any, error) {
	l := &c.load
	all := harness.Sample{Elapsed: time.Since(l.began)}
	l.stop()
	l.wg.Wait()
	for i := range l.samples {
		all.Merge(&l.samples[i])
	}
	return &all, nil
}

// fillJob writes the state.
type fillJob struct{ MiB int }

// Run returns only an error.
func (j *fillJob) Run(ctx context.Context, c *client) (any, error) {
	value := make([]byte, stateSize)
	return nil, harness.Parallel(writers, j.MiB<<20/stateSize, func(_, i int) error {
		return c.put(ctx, fmt.Sprintf("state/%08d", i), value)
	})
}

type forgetJob struct{ Node int }

// Run returns only an error.
func (j *forgetJob) Run(ctx context.Context, c *client) (any, error) {
	return nil, c.forget(ctx, j.Node)
}

// voteJob waits until a server votes.
type voteJob struct{ Node int }

// Run returns only an error.
func (j *voteJob) Run(ctx context.Context, c *client) (any, error) {
	return nil, await(ctx, func(ctx context.Context) (bool, error) { return c.votes(ctx, j.Node) })
}

// editJob edits the list of peers.
type editJob struct{ Edits int }

// Run returns a *harness.Sample of the times until all servers have applied an edit.
func (j *editJob) Run(ctx context.Context, c *client) (any, error) {
	s, l := new(harness.Sample), &c.load
	for range j.Edits {
		time.Sleep(editPause + rand.N(editPause))
		l.edits++
		began := time.Now()
		if err := c.edit(ctx, l.edits); err != nil {
			return nil, err
		}
		for node := range harness.ClusterSize {
			if err := await(ctx, func(ctx context.Context) (bool, error) { return c.sees(ctx, node, l.edits) }); err != nil {
				return nil, err
			}
		}
		s.Latency.Add(time.Since(began), 1)
	}
	return s, nil
}

// memberJob waits until a server's list of members has another server as alive, or no longer does.
type memberJob struct {
	Name  string
	Alive bool
}

// Run returns only an error.
func (j *memberJob) Run(ctx context.Context, c *client) (any, error) {
	return nil, await(ctx, func(context.Context) (bool, error) { return c.isAlive(j.Name) == j.Alive, nil })
}

// await waits until ok returns true.
func await(ctx context.Context, ok func(context.Context) (bool, error)) error {
	for start := time.Now(); ; time.Sleep(pollInterval) {
		done, err := ok(ctx)
		if done {
			return nil
		}
		if time.Since(start) > changeTimeout {
			return errors.Join(errors.New("the change has not taken effect"), err)
		}
	}
}
