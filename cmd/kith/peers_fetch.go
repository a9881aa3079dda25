package main

import (
	"context"
	"errors"

	"github.com/kith-go/kith/peers"
)

// fetchList fetches a list as a new node does, which waits for slow name lookups. Only with force
// may the list have faults.
func fetchList(ctx context.Context, address, apiKey string, force bool) (*peers.Peers, error) {
	syncer, err := peers.NewSyncer(peers.SyncerConfig{URL: address, APIKey: apiKey, APIKeySource: "--api-key-file or $PEERS_SYNC_APIKEY"})
	if err != nil {
		return nil, err
	}

	err = syncer.Once(ctx)
	if _, invalid := errors.AsType[*peers.InvalidError](err); invalid && force {
		return peers.SyncContext(ctx, address, apiKey) // a Syncer keeps no list with faults
	}
	return syncer.Current(), err
}
