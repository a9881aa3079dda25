package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"syscall"
	"time"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/kv"
)

// keyOverhead is what a key counts in the state besides its value.
const keyOverhead = len("k/00000000") + 160

func (b *bench) keys() int { return max(1, b.sizeMiB<<20/(b.valueBytes+keyOverhead)) }

func (b *bench) write(c *harness.Cluster, node int, job writeJob) error {
	harness.Progress("writing %d keys", job.Writes)
	job.Keys, job.ValueBytes = b.keys(), b.valueBytes
	return c.Servers[node].Call(writeTimeout, "write", job, nil)
}

// writeTimeout limits the time for writing the whole state.
const writeTimeout = 5 * time.Minute

// load writes the state, and overwrites it beside listings. It returns the time of the second part.
func (b *bench) load(c *harness.Cluster) (took time.Duration, err error) {
	leader, err := c.Leader()
	if err != nil {
		return 0, err
	}
	if err := b.write(c, leader, writeJob{Writes: b.keys()}); err != nil {
		return 0, err
	}

	start := time.Now()
	stopListing := b.list("http://" + c.Member(leader).ExtraAddr())
	err = b.write(c, leader, writeJob{Writes: b.keys(), Random: true})
	return time.Since(start), errors.Join(err, stopListing())
}

// catchUp stops a follower during writes and for the time longer, and waits until it has caught up.
func (b *bench) catchUp(c *harness.Cluster, longer time.Duration) error {
	leader, err := c.Leader()
	if err != nil {
		return err
	}
	follower := c.Follower(leader)
	pid := c.Servers[follower].PID()
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		return err
	}

	time.Sleep(awayTime)
	err = b.write(c, leader, writeJob{Writes: b.keys() / 8, Random: true})
	time.Sleep(longer)
	return errors.Join(err, syscall.Kill(pid, syscall.SIGCONT), c.CaughtUp(follower, leader))
}

const (
	// awayTime is the time after which a leader's log keeps no entries for a silent follower.
	awayTime = 4 * time.Second
	// dropTime is the time after which the leader has dropped a connection that is not read, with the
	// entries in its queue. Only then does the follower need a snapshot.
	dropTime = 11 * time.Second
)

// list reads all pages of keys again and again, until stop is called. It does not decode them.
func (b *bench) list(api string) (stop func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	perPage := min(kv.MaxPage, 1+4<<20/b.valueBytes)

	ended := make(chan error, 1)
	go func() {
		var err error
		for at := 0; ctx.Err() == nil && err == nil; at = (at + perPage) % b.keys() {
			err = get(api + "/data?values=true&after=" + keyName(at))
		}
		ended <- err
	}()

	return func() error {
		cancel()
		return <-ended
	}
}

func get(url string) error {
	resp, err := http.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return errors.New("a listing has failed: " + resp.Status)
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}
