package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/peers"
)

// The cluster shrinks to one voter, alpha, which fails in the middle of that. Another node completes the
// change, and alpha fails again before it hears of the commit. It then believes that it needs the votes
// of nodes that have left, or that have longer logs and cannot lead.
func TestLastVoterMissesEndOfChange(t *testing.T) {
	long.Test(t)
	for _, removed := range [][]string{{"charlie"}, {"bravo", "charlie"}} {
		for _, restartAll := range []bool{false, true} {
			t.Run(fmt.Sprint(removed, restartAll), func(t *testing.T) {
				for wait := time.Duration(0); wait <= 400*time.Millisecond; wait += 50 * time.Millisecond {
					opts := quietly()
					opts.Conditions = lan
					kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
						missEndOfChange(t, c, removed, wait)
						if restartAll {
							for _, name := range []string{"bravo", "charlie"} {
								c.PowerOff(name)
								c.Restart(name)
							}
							time.Sleep(time.Minute)
						}

						if err := c.Restart("alpha").Ready(withTimeout(t, time.Minute)); err != nil {
							t.Errorf("alpha has failed %v after the edit: %v", wait, err)
						}
					})
				}
			})
		}
	}
}

// missEndOfChange removes peers. It kills alpha after the given time and starts it again, and powers it
// off when charlie has left the cluster.
func missEndOfChange(t *testing.T, c *kithtest.Cluster, removed []string, wait time.Duration) {
	awaitReady(t, c)
	if err := c.Node("alpha").TransferLeader(t.Context(), "alpha"); err != nil {
		t.Fatal(err)
	}
	slowSyncs(c, kithtest.Names(3), 100*time.Millisecond)

	// Writes of the next leader make its log longer than alpha's.
	var writers sync.WaitGroup
	defer writers.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	bravo, charlie := c.Node("bravo"), c.Node("charlie")
	for i := range 8 {
		writers.Go(func() {
			for time.Sleep(time.Duration(i) * 30 * time.Millisecond); ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
				[]*kith.Node{bravo, charlie}[i%2].KV().Set(withTimeout(t, 50*time.Millisecond), "k", nil)
			}
		})
	}

	err := c.Node("alpha").EditPeers(t.Context(), func(list *peers.Peers) (err error) {
		for _, name := range removed {
			err = errors.Join(err, list.Remove(name))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	time.Sleep(wait)
	c.Kill("alpha")
	time.Sleep(3 * time.Second)
	for _, name := range []string{"bravo", "charlie"} {
		c.Network().SetPath(c.Addr(name), c.Addr("alpha"), memnet.Conditions{Delay: 300 * time.Millisecond})
	}
	c.Restart("alpha")

	for begun := time.Now(); !errors.Is(charlie.Ready(withTimeout(t, 10*time.Millisecond)), kith.ErrRemoved); time.Sleep(time.Millisecond) {
		if time.Since(begun) > time.Minute {
			t.Fatal("charlie was not removed")
		}
	}
	c.PowerOff("alpha")
	time.Sleep(time.Second)
}
