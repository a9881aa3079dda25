package main

import (
	"context"
	"errors"
	"slices"

	"github.com/hashicorp/memberlist"

	"github.com/kith-go/kith/bench/harness"
)

const memberlistName = "memberlist"

// memberlistServer starts plain memberlist with its defaults for a LAN, and joins the first server.
func memberlistServer(ctx context.Context, s harness.Spec) (*client, func(), error) {
	self := s.Members[s.Node]
	cfg := memberlist.DefaultLANConfig()
	cfg.Name, cfg.BindAddr, cfg.BindPort = self.Name, "127.0.0.1", self.Peer
	list, err := memberlist.Create(cfg)
	if err != nil {
		return nil, nil, err
	}

	err = await(ctx, func(context.Context) (bool, error) {
		_, err := list.Join([]string{s.Members[0].PeerAddr()})
		return err == nil, err
	})
	if err != nil {
		return nil, nil, errors.Join(err, list.Shutdown())
	}

	isAlive := func(name string) bool {
		return slices.ContainsFunc(list.Members(), func(n *memberlist.Node) bool { return n.Name == name })
	}
	return &client{Prober: stateless{}, isAlive: isAlive}, func() { list.Shutdown() }, nil
}

// stateless is the prober of a system that stores nothing.
type stateless struct{ harness.NoProber }

// Probe implements [harness.Prober].
func (stateless) Probe(context.Context, int) error { return nil }
