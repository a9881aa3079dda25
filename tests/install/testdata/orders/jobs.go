package main

import (
	"context"
	"fmt"
	"time"

	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/replica"
)

func init() {
	addJobs = func(r *replica.Replica) {
		parcels := jobs.New[string](r.Node(), "parcels", jobs.Options{})
		r.Work(parcels.Worker(4, ship))
		r.Work(parcels.Offer())
	}
}

// ship takes long enough for each change of the cluster to meet running jobs.
func ship(ctx context.Context, j *jobs.Job[string]) error {
	select {
	case <-time.After(time.Second):
	case <-ctx.Done():
		return ctx.Err()
	}

	j.Txn.Then(kv.OpSet("shipped/"+j.ID, nil), kv.OpAdd("shipments", 1))
	fmt.Println("shipped:", j.ID)
	return nil
}
