package kithtest_test

import (
	"testing"

	"github.com/kith-go/kith/kithtest"
)

func TestTryStartAfterEachEnd(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		for _, end := range []func(string){c.Kill, c.PowerOff, c.Leave} {
			end("bravo")
			if _, err := c.TryStart("bravo"); err != nil {
				t.Fatal(err)
			}
			c.AwaitAlive()
		}
	})
}
