package sim

import (
	"context"
	"slices"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

// Ledger is the state of a journal: the IDs of its events, in order.
type Ledger []int

// Enter adds an ID, and returns its position.
func (l *Ledger) Enter(id int) int {
	l.Add(id)
	return len(*l) - 1
}

// Add appends an ID.
func (l *Ledger) Add(id int) { *l = append(*l, id) }

// ServeLedger runs a machine whose other calls return its state.
func ServeLedger(ctx context.Context, s shard.Owned) error {
	m, err := shard.OpenMachine(ctx, frequentSnapshots{s}, (*Ledger).Enter)
	if err != nil {
		return err
	}

	return m.Serve(transport.TypedHandler(func(context.Context, int) (all Ledger, _ error) {
		m.Read(func(state *Ledger) { all = slices.Clone(*state) })
		return all, nil
	}))
}

// RunClientLedger serves the set "ledger" over HTTP until ctx ends.
func RunClientLedger(ctx context.Context, api *client.Client, count int) error {
	own := func(ctx context.Context, s *client.Shard) error { return ServeLedger(ctx, s) }
	return api.RunShards(ctx, "ledger", count, own, client.ShardOptions{Machines: true})
}

type frequentSnapshots struct{ shard.Owned }

func (f frequentSnapshots) JournalHost() journal.Host {
	host := f.Owned.JournalHost()
	host.MinRecords = 8
	return host
}
