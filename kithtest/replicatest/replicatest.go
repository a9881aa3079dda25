// Package replicatest runs a whole program of package replica on the nodes of package kithtest:
//
//	kithtest.Virtual(t, 3, replicatest.Options(t, config(), run), func(t *testing.T, c *kithtest.Cluster) {
//		c.Kill("alpha")    // also ends its program
//		c.Restart("alpha") // runs the program again
//		reply, err := c.Client().Get("http://alpha:8080/")
//	})
package replicatest

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/replica"
)

// Options returns the options of a cluster whose nodes each run the program with replica.RunOn, and
// run it again after a restart. You can set further fields of the result. If you replace its
// Configure, call the original function first.
//
// Options fails the test if cfg is invalid. It does not look at the files that cfg names. The nodes
// get the settings of cfg.Node that do not depend on a machine: the timing, the tags and zone,
// Messages and Problems. No node serves cfg.API. Unless cfg.Listen is set, the servers of
// Replica.Serve answer Cluster.Client.
func Options(t testing.TB, cfg replica.Config, program replica.Program) kithtest.Options {
	t.Helper()
	if err := errors.Join(cfg.Node.Validate(), cfg.API.Validate()); err != nil {
		t.Fatalf("replicatest: %v", err)
	}

	return kithtest.Options{
		Configure: func(_ string, node *kith.Config) {
			own := cfg.Node
			node.Zone, node.Tags, node.Messages, node.Problems = own.Zone, own.Tags, own.Messages, own.Problems
			node.Timing, node.ElectionTimeout, node.DrainTimeout = own.Timing, own.ElectionTimeout, own.DrainTimeout
			node.SessionTTL, node.LongestSessionTTL = own.SessionTTL, own.LongestSessionTTL
			node.NoCrashDetection, node.RefusalMeansCrash = own.NoCrashDetection, own.RefusalMeansCrash
			node.ReplaceAfter, node.ForgetAfter = own.ReplaceAfter, own.ForgetAfter
			if node.Simulation != nil {
				node.Messages.Engine = nil // another engine would open real sockets
			}
		},
		Run: func(ctx context.Context, c *kithtest.Cluster, node *kith.Node) error {
			cfg := cfg
			if cfg.Listen == nil {
				cfg.Listen = func(_, address string) (net.Listener, error) { return c.Listen(node.Name(), address) }
			}
			return replica.RunOn(ctx, node, cfg, program)
		},
	}
}
