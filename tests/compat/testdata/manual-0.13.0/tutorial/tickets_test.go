package main

import (
	"sync"
	"testing"

	"github.com/kith-go/kith/kithtest"
)

func TestNumbersSurviveFaults(t *testing.T) {
	faults := map[string]func(c *kithtest.Cluster, name string){
		"crash":      (*kithtest.Cluster).Kill,
		"power loss": (*kithtest.Cluster).PowerOff,
		"partition":  func(c *kithtest.Cluster, name string) { c.Partition([]string{name}) },
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
				var workers sync.WaitGroup
				t.Cleanup(workers.Wait)
				for _, node := range c.Nodes() {
					workers.Go(func() { work(t.Context(), node) })
				}

				if n, err := take(t.Context(), c.Node("alpha"), "acme"); n != 1 {
					t.Fatalf("first ticket: %d, %v", n, err)
				}
				owner, _ := tickets(c.Node("alpha")).Owner("acme")
				fault(c, owner.Node)

				survivor := "alpha"
				if owner.Node == "alpha" {
					survivor = "bravo"
				}
				if n, err := take(t.Context(), c.Node(survivor), "acme"); n != 2 {
					t.Errorf("second ticket: %d, %v", n, err)
				}
			})
		})
	}
}
