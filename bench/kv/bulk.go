package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

const (
	listedKeys = 1000
	// bulkRepeats is the number of operations in a round. It is not a time, because etcd keeps every
	// large value that was written, up to its quota.
	bulkRepeats = 10

	smallPrefix, largePrefix = "bulk/small/", "bulk/large/"
	largeKey                 = largePrefix + "value"
)

// bulkConn is implemented by connections whose client library can list keys. All reads are linearizable.
type bulkConn interface {
	conn
	// list returns the number of keys that have the prefix, after it has read them with their values.
	list(ctx context.Context, prefix string) (int, error)
	// get and set read and write one key, and commit writes it in a transaction.
	get(ctx context.Context, key string) error
	set(ctx context.Context, key string, value []byte) error
	commit(ctx context.Context, key string, value []byte) error
}

// bulkOperation is an operation that moves much data.
type bulkOperation struct {
	name string
	do   func(ctx context.Context, to bulkConn, large []byte) error
}

var bulkOperations = []bulkOperation{
	{"list of 1000 keys", func(ctx context.Context, to bulkConn, _ []byte) error {
		return listAll(ctx, to, smallPrefix, listedKeys)
	}},
	{"list of 1 MB", func(ctx context.Context, to bulkConn, _ []byte) error { return listAll(ctx, to, largePrefix, 1) }},
	{"get of 1 MB", func(ctx context.Context, to bulkConn, _ []byte) error { return to.get(ctx, largeKey) }},
	{"set of 1 MB", func(ctx context.Context, to bulkConn, large []byte) error { return to.set(ctx, largeKey, large) }},
	{"transaction of 1 MB", func(ctx context.Context, to bulkConn, large []byte) error { return to.commit(ctx, largeKey, large) }},
}

func listAll(ctx context.Context, to bulkConn, prefix string, want int) error {
	got, err := to.list(ctx, prefix)
	if err == nil && got != want {
		err = fmt.Errorf("the list of %s has %d keys, want %d", prefix, got, want)
	}
	return err
}

// jsonText returns a typical JSON value. Its quotes must be escaped in kith's JSON.
func jsonText(size int) []byte {
	const part = `{"name":"worker-12","port":8080},`
	return []byte(strings.Repeat(part, size/len(part)+1)[:size])
}

// bulkJob repeats an operation with one caller.
type bulkJob struct {
	Node      int
	Operation int // an index of bulkOperations
	PIDs      []int
}

// bulkResult is the cost of one operation.
type bulkResult struct{ Median, CPU time.Duration }

// ProfileName implements [harness.Profiled].
func (j *bulkJob) ProfileName() string { return fmt.Sprint("bulk-", j.Operation) }

// Run returns a *bulkResult.
func (j *bulkJob) Run(ctx context.Context, c client) (any, error) {
	conns, err := c.conns(ctx, j.Node, 1)
	if err != nil {
		return nil, err
	}
	to, ok := conns[0].(bulkConn)
	if !ok {
		return nil, fmt.Errorf("%T cannot list", conns[0])
	}

	large := jsonText(largeValue)
	do := func() error { return bulkOperations[j.Operation].do(ctx, to, large) }
	if err := do(); err != nil { // opens the connection
		return nil, err
	}

	before, err := harness.CPUTime(j.PIDs)
	if err != nil {
		return nil, err
	}
	took := make([]time.Duration, bulkRepeats)
	for i := range took {
		start := time.Now()
		if err := do(); err != nil {
			return nil, err
		}
		took[i] = time.Since(start)
	}

	after, err := harness.CPUTime(j.PIDs)
	return &bulkResult{harness.Median(took), (after - before) / bulkRepeats}, err
}

// bulkFillJob writes the keys that bulkOperations read.
type bulkFillJob struct{ Node int }

// Run returns only an error.
func (j *bulkFillJob) Run(ctx context.Context, c client) (any, error) {
	conns, err := c.conns(ctx, j.Node, 64)
	if err != nil {
		return nil, err
	}
	if err := conns[0].put(ctx, largeKey, jsonText(largeValue)); err != nil {
		return nil, err
	}
	return nil, harness.Parallel(len(conns), listedKeys, func(worker, i int) error {
		return conns[worker].put(ctx, fmt.Sprintf("%shost-%d.example.com", smallPrefix, i), jsonText(valueSize))
	})
}

// measureBulk compares package client with etcd's client.
func (b *bench) measureBulk() error {
	systems := slices.DeleteFunc(slices.Clone(b.systems), func(sys *harness.System) bool {
		return sys.Name != "etcd" && (sys.Name != "kith" || sys.Embedded)
	})

	filled := make(map[*harness.System]bool)
	for i, op := range bulkOperations {
		if !b.filter.Match(op.name + " over HTTP") {
			continue
		}

		err := b.inTurns(systems, func(sys *harness.System, _ int) error {
			leader, err := sys.Cluster.Leader()
			if err != nil {
				return err
			}
			if !filled[sys] {
				filled[sys] = true
				if err := sys.Worker(leader).Call(harness.FillTimeout, "bulk-fill", bulkFillJob{leader}, nil); err != nil {
					return err
				}
			}

			var r bulkResult
			if err := sys.Worker(leader).Call(harness.FillTimeout, "bulk", &bulkJob{leader, i, sys.PIDs()}, &r); err != nil {
				return err
			}
			b.report.AddMetric(op.name, "ms", sys, harness.Milliseconds(r.Median))
			b.report.AddMetric("CPU of a "+op.name, "ms", sys, harness.Milliseconds(r.CPU))
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
