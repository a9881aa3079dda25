package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"github.com/kith-go/kith/bench/harness"
)

// rescueAfter equals JetStream's default AckWait.
const rescueAfter = 30 * time.Second

type riverQueue struct {
	harness.NoProber
	pool *pgxpool.Pool
	// An insert notifies the workers once in each FetchCooldown, and PostgreSQL commits notifications one
	// at a time. So inserter has the default cooldown, and is used unless a worker runs.
	inserter *river.Client[pgx.Tx]
	worker   *atomic.Pointer[river.Client[pgx.Tx]]
}

// dialRiver waits for the server, and creates river's tables unless they exist.
func dialRiver(ctx context.Context, s harness.Spec) (queue, func(), error) {
	url := fmt.Sprintf("postgres://%s@%s/postgres?sslmode=disable&pool_min_conns=32&pool_max_conns=32", postgresUser, s.Members[0].ClientAddr())
	pool, err := pgxpool.New(ctx, url)
	if err != nil {
		return nil, nil, err
	}
	for began := time.Now(); pool.Ping(ctx) != nil && time.Since(began) < harness.StartTimeout; {
		time.Sleep(harness.PollInterval)
	}

	migrator, err := rivermigrate.New(riverpgxv5.New(pool), nil)
	if err == nil {
		_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
	}
	inserter, failed := river.NewClient(riverpgxv5.New(pool), &river.Config{})
	q := riverQueue{pool: pool, inserter: inserter, worker: new(atomic.Pointer[river.Client[pgx.Tx]])}
	return q, pool.Close, errors.Join(err, failed)
}

func (q riverQueue) add(ctx context.Context, a args) error {
	_, err := cmp.Or(q.worker.Load(), q.inserter).Insert(ctx, a, nil)
	return err
}

// addAll shortens the preparation of a backlog.
func (q riverQueue) addAll(ctx context.Context, all []args) error {
	params := make([]river.InsertManyParams, len(all))
	for i, a := range all {
		params[i].Args = a
	}
	_, err := q.inserter.InsertManyFast(ctx, params)
	return err
}

func (q riverQueue) work(ctx context.Context, slots int, fn func(args)) (func() error, error) {
	// Autovacuum would do this in a longer run.
	if _, err := q.pool.Exec(ctx, "VACUUM ANALYZE river_job"); err != nil {
		return nil, err
	}

	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(_ context.Context, j *river.Job[args]) error {
		fn(j.Args)
		return nil
	}))
	client, err := river.NewClient(riverpgxv5.New(q.pool), &river.Config{
		Queues:               map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: slots}},
		Workers:              workers,
		FetchCooldown:        river.FetchCooldownMin,
		FetchPollInterval:    20 * time.Millisecond,
		JobTimeout:           rescueAfter,
		RescueStuckJobsAfter: rescueAfter,
	})
	if err != nil {
		return nil, err
	}
	q.worker.Store(client)
	return func() error {
		q.worker.Store(nil)
		return client.Stop(ctx)
	}, client.Start(ctx)
}

func (q riverQueue) isEmpty(ctx context.Context) (empty bool, err error) {
	const query = "SELECT NOT EXISTS (SELECT FROM river_job WHERE state IN ('available', 'running', 'retryable'))"
	err = q.pool.QueryRow(ctx, query).Scan(&empty)
	return empty, err
}
