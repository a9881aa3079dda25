package programs

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/transport"
)

// serve starts a node that answers requests.
func (f *fleet) serve(cfg kith.Config) *kith.Node {
	f.t.Helper()
	node, err := f.start(cfg)
	f.must(err)
	f.must(node.Handle("name", func(context.Context, transport.Message) (transport.Message, error) {
		return transport.Message{Body: []byte(cfg.Name)}, nil
	}))
	return node
}

// reach checks that, after a while, alpha lists a node at an address and gets its answer.
func (f *fleet) reach(name string, address int) {
	time.Sleep(20 * time.Second)
	ctx, cancel := context.WithTimeout(f.t.Context(), 10*time.Second)
	defer cancel()

	reply, err := f.seeds[0].Request(ctx, name, "name", nil)
	if err == nil && string(reply.Body) != name {
		err = fmt.Errorf("%s answers for %s", reply.Body, name)
	}
	f.check(err)
	for _, peer := range f.seeds[0].Peers().Sorted() {
		if peer.Name == name && peer.Host() != fleetAddress(address).String() {
			f.check(fmt.Errorf("%s is listed at %s", name, peer.Host()))
		}
	}
}

// A machine gets a second service while its first one is stopped.
func TestReuseBySecondService(t *testing.T) {
	runFleet(t, func(f *fleet) {
		f.must(f.serve(f.config("delta", 4)).Leave(f.t.Context()))
		f.disks["echo"] = f.disks["delta"]
		cfg := f.config("echo", 4)
		cfg.Dir = "/echo"
		f.serve(cfg)
		f.serve(f.config("delta", 4))
		f.reach("delta", 4)
	})
}

// A roll-out replaces two seeds, and is then undone from their old disks. No entry is removed.
func TestReuseRolledBack(t *testing.T) {
	runFleet(t, func(f *fleet) {
		for _, suffix := range []string{"-2", ""} {
			for _, i := range []int{2, 1} {
				f.must(f.seeds[i].Leave(f.t.Context()))
				f.seeds[i] = f.serve(f.config(nodeNames[i]+suffix, i+1))
				f.reach(nodeNames[i]+suffix, i+1)
			}
		}
	})
}

// DHCP gives the address of a crashed seed to a new machine. The seed returns at another.
func TestReuseThenReturnElsewhere(t *testing.T) {
	runFleet(t, func(f *fleet) {
		f.must(f.seeds[2].Close())
		f.serve(f.config("delta", 3))
		f.serve(f.config("charlie", 4))
		f.reach("charlie", 4)
		f.reach("delta", 3)
	})
}
