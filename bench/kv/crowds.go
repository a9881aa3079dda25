package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/bench/harness"
	apiclient "github.com/kith-go/kith/client"
)

// What many HTTP clients cost the node that serves them. These metrics exist for kith only.
const (
	fewWaiters, manyWaiters = 200, 2000
	handovers               = 150

	pausedWatchers = 200
	largeValue     = 1_000_000 // bytes
	// pause is how long the watchers do not read.
	pause = time.Second
)

func handoverName(waiters int) string {
	return fmt.Sprintf("CPU of a handover with %d waiters", waiters)
}

var (
	growthName = fmt.Sprintf("CPU of a handover, %d waiters to %d,", manyWaiters, fewWaiters)
	pausedName = fmt.Sprintf("memory of a write of 1 MB with %d paused watchers", pausedWatchers)
)

// measureCrowds measures the leader while this process is its many clients.
func (b *bench) measureCrowds() error {
	i := slices.IndexFunc(b.systems, func(sys *harness.System) bool { return sys.IsKith() && !sys.Embedded })
	if i < 0 {
		return nil
	}
	sys := b.systems[i]
	waiters := b.filter.MatchAny(handoverName(fewWaiters), handoverName(manyWaiters), growthName)
	watchers := b.filter.Match(pausedName)
	if !waiters && !watchers {
		return nil
	}

	if err := sys.Cluster.Resume(); err != nil {
		return err
	}
	leader, err := sys.Cluster.Leader()
	if err != nil {
		return err
	}
	c := crowd{sys.Cluster.Servers[leader], sys.Cluster.Member(leader).ExtraAddr()}

	for round := 0; round < b.Rounds && watchers; round++ {
		harness.Progress("%d paused watchers, round %d of %d", pausedWatchers, round+1, b.Rounds)
		grown, err := c.watchersMemory(fmt.Sprint("large-", round))
		if err != nil {
			return err
		}
		b.report.AddMetric(pausedName, "MiB", sys, float64(grown)/(1<<20))
	}

	for round := 0; round < b.Rounds && waiters; round++ {
		harness.Progress("waiters for a lock, round %d of %d", round+1, b.Rounds)
		cost := make(map[int]time.Duration)
		for _, n := range []int{fewWaiters, manyWaiters} {
			if cost[n], err = c.handoverCost(fmt.Sprintf("lock-%d-%d", round, n), n); err != nil {
				return err
			}
			b.report.AddMetric(handoverName(n), "ms", sys, harness.Milliseconds(cost[n]))
		}
		b.report.AddMetric(growthName, "", sys, float64(cost[manyWaiters])/float64(cost[fewWaiters]))
	}
	return sys.Cluster.Pause()
}

// crowd opens many connections to the HTTP API of a server.
type crowd struct {
	server *harness.Child
	addr   string
}

// request sends a request on a new connection.
func (c crowd) request(method, path string) (net.Conn, error) {
	conn, err := net.Dial("tcp", c.addr)
	if err != nil {
		return nil, err
	}

	conn.SetDeadline(time.Now().Add(2 * harness.StartTimeout))
	_, err = fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n", method, path)
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// readReply reads the head of a successful reply, and returns the body.
func readReply(conn net.Conn) (io.Reader, error) {
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the reply is %s", resp.Status)
	}
	return resp.Body, nil
}

// handoverCost returns the server's CPU time for a handover of a lock with this many waiters. Each
// holder releases the lock by closing its connection.
func (c crowd) handoverCost(lock string, waiters int) (time.Duration, error) {
	type grant struct {
		conn net.Conn
		err  error
	}
	granted := make(chan grant, waiters+1)
	var reading sync.WaitGroup
	defer reading.Wait()

	var conns []net.Conn
	defer func() {
		for _, conn := range conns {
			conn.Close()
		}
		c.awaitSlots(lock, 0) // so that the next measurement does not include their sessions
	}()
	for range waiters + 1 {
		conn, err := c.request(http.MethodPost, "/locks/"+lock)
		if err != nil {
			return 0, err
		}
		conns = append(conns, conn)
		reading.Go(func() {
			_, err := readReply(conn)
			granted <- grant{conn, err}
		})
	}
	if err := c.awaitSlots(lock, waiters+1); err != nil {
		return 0, err
	}
	if err := c.server.GC(); err != nil { // of the garbage from entering
		return 0, err
	}

	before, err := harness.CPUTime([]int{c.server.PID()})
	if err != nil {
		return 0, err
	}
	holder := <-granted
	for i := 0; i < handovers && holder.err == nil; i++ {
		holder.conn.Close()
		holder = <-granted
	}
	after, err := harness.CPUTime([]int{c.server.PID()})
	return (after - before) / handovers, errors.Join(holder.err, err)
}

// awaitSlots waits until the lock has this many holders and waiters.
func (c crowd) awaitSlots(lock string, want int) error {
	api, err := apiclient.New(c.addr, "")
	if err != nil {
		return err
	}
	defer api.Close()

	ctx, cancel := context.WithTimeout(context.Background(), harness.DrainTimeout)
	defer cancel()
	for {
		q, err := api.ExplainLock(ctx, lock)
		if err != nil {
			return fmt.Errorf("wait for %d slots: %w", want, err)
		}
		if len(q.Slots)+q.Omitted == want {
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// watchersMemory returns by how many bytes the server's memory grows at most when a large value is
// written to a key whose watchers do not read for a while.
func (c crowd) watchersMemory(key string) (int64, error) {
	var streams []io.Reader
	for range pausedWatchers {
		conn, err := c.request(http.MethodGet, "/watches/"+key)
		if err != nil {
			return 0, err
		}
		defer conn.Close()

		stream, err := readReply(conn)
		if err != nil {
			return 0, err
		}
		streams = append(streams, stream)
	}

	if err := c.server.GC(); err != nil {
		return 0, err
	}
	before, err := harness.AnonMemory(c.server.PID())
	if err != nil {
		return 0, err
	}

	api, err := apiclient.New(c.addr, "")
	if err != nil {
		return 0, err
	}
	defer api.Close()
	value := bytes.Repeat([]byte("v"), largeValue)
	if _, err := api.Set(context.Background(), key, value, apiclient.WriteOptions{}); err != nil {
		return 0, err
	}

	peak := before
	for begun := time.Now(); time.Since(begun) < pause; time.Sleep(10 * time.Millisecond) {
		now, err := harness.AnonMemory(c.server.PID())
		if err != nil {
			return 0, err
		}
		peak = max(peak, now)
	}

	for _, stream := range streams {
		if _, err := io.CopyN(io.Discard, stream, largeValue); err != nil {
			return 0, fmt.Errorf("a watcher has not received the value: %w", err)
		}
	}
	return peak - before, nil
}
