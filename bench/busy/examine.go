package main

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/client"
)

// How long an operator waits for a probe, and for doctor.
const (
	probeTimeout  = 10 * time.Second
	doctorTimeout = 30 * time.Second
)

// examine makes one trial with the load of the flags, and prints what an operator would see.
func (b *bench) examine(ctx context.Context) error {
	t, err := b.newTrial(kith, b.load, b.etcdServers)
	if err != nil {
		return err
	}
	defer t.close()
	if err := t.start(ctx, untilClosed); err != nil {
		return err
	}

	for last := false; !last; {
		time.Sleep(2 * time.Second)
		last = t.held() >= b.hold
		if err := t.printState(ctx); err != nil {
			return err
		}
	}
	return t.printFindings(ctx)
}

// printState prints one line about all replicas.
func (t *trial) printState(ctx context.Context) error {
	dead, unready := t.failedProbes(ctx, "/livez"), t.failedProbes(ctx, "/readyz")
	all, err := t.observe()
	if err != nil {
		return err
	}

	var sum observation
	for _, o := range all {
		sum.Delay, sum.TTL, sum.Term = max(sum.Delay, o.Delay), max(sum.TTL, o.TTL), max(sum.Term, o.Term)
		sum.FailedMembers = max(sum.FailedMembers, o.FailedMembers)
		sum.StoppedShards += o.StoppedShards
		sum.Units += o.Units
	}
	fmt.Printf("%3.0f s: delay %v, stretched TTL %v, term %d, work %d; replicas with losses %d (%s %d, %s %d), "+
		"stopped shards %d, failed members %d, not alive %d, not ready %d\n",
		time.Since(t.load.Start).Seconds(), sum.Delay.Round(time.Millisecond), sum.TTL, sum.Term, sum.Units,
		losers(all, kith), etcd, losers(all, etcd), etcdDefault, losers(all, etcdDefault),
		sum.StoppedShards, sum.FailedMembers, dead, unready)
	return nil
}

// failedProbes returns how many replicas fail a probe, for which it opens new connections.
func (t *trial) failedProbes(ctx context.Context, path string) int64 {
	prober := &http.Client{Timeout: probeTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	var failed atomic.Int64
	t.each(func(i int, _ *harness.Child) error {
		if !get(ctx, prober, "http://"+t.Member(i).ExtraAddr()+path) {
			failed.Add(1)
		}
		return nil
	})
	return failed.Load()
}

func (t *trial) printFindings(ctx context.Context) error {
	c, err := client.New(t.Member(harness.ClusterSize-1).ExtraAddr(), "")
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, doctorTimeout)
	defer cancel()

	began := time.Now()
	d, err := c.Diagnose(ctx)
	if err != nil {
		return err
	}

	fmt.Printf("doctor has %d checkups after %v\n", len(d.Checkups), time.Since(began).Round(time.Millisecond))
	for _, f := range d.Findings {
		if f.Level != client.LevelOK {
			fmt.Printf("%s %s: %s\n", f.Level, f.Code, f.Text)
		}
	}
	return nil
}
