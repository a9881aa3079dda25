package main

import (
	"context"

	"github.com/kith-go/kith/peers"
)

// fetchList fetches a list as a new node does, which waits for slow name lookups. Only with force
// may the list have faults.
func fetchList(ctx context.Context, cfg peers.SyncerConfig, force bool) (*peers.Peers, error) {
	syncer, err := peers.NewSyncer(cfg)
	if err != nil {
		return nil, err
	}

	list, err := syncer.Fetch(ctx)
	if err != nil || force {
		return list, err
	}
	if err := list.Validate(); err != nil {
		return nil, err
	}
	return list, nil
}
