package jobs_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
)

// Each file in testdata has the keys of a queue in the format of one release, and never changes.
func TestStoredQueuesRun(t *testing.T) {
	files, err := filepath.Glob("testdata/*.json")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			var keys map[string]string
			data, err := os.ReadFile(file)
			if err := errors.Join(err, json.Unmarshal(data, &keys)); err != nil {
				t.Fatal(err)
			}
			setup{nodes: 1}.run(t, func(t *testing.T, c *cluster) { runStored(t, c, keys) })
		})
	}
}

func runStored(t *testing.T, c *cluster, keys map[string]string) {
	ctx, store, q := t.Context(), c.Node("alpha").KV(), c.queue()
	txn := kv.Txn()
	for key, value := range keys {
		txn.Then(kv.OpSet(key, []byte(value)))
	}
	if _, err := store.Commit(ctx, txn); err != nil {
		t.Fatal(err)
	}

	if s := c.summary(); s.Waiting != 2 || s.Delayed != 1 || s.Running != 1 || s.SetAside != 1 || s.MaxBytes != 1_000_000 {
		t.Errorf("the queue is %+v", s)
	}
	for id, want := range map[string]kithtype.JobState{"canceled": kithtype.JobCanceled, "succeeded": kithtype.JobSucceeded} {
		if _, err := q.Add(ctx, 0, jobs.ID(id)); c.get(id).State != want || !errors.Is(err, jobs.ErrExists) {
			t.Errorf("%+v; adding it again: %v", c.get(id), err)
		}
	}
	if j := c.get("given-up"); j.Failures != 20 || j.Error != "no luck" || j.Due.Year() != 2000 {
		t.Errorf("the job that was set aside is %+v", j)
	}

	var ran record[string]
	w := q.Worker(4, func(_ context.Context, j *job) error {
		ran.add(fmt.Sprint(j.Args, "/", j.Attempt))
		return nil
	})
	done := make(chan error)
	go func() { done <- w.Run(ctx) }()
	time.Sleep(time.Minute)
	if got := ran.list(); !slices.Equal(got, []string{"5/5"}) {
		t.Errorf("beside the stored worker, these ran: %v", got)
	}

	_, err := store.Delete(ctx, "kith/jobs/q/worker/W/alive")
	if err := errors.Join(err, q.Retry(ctx, "given-up"), q.Retry(ctx, "delayed")); err != nil {
		t.Error(err)
	}
	c.awaitEmpty()
	if got := slices.Sorted(slices.Values(ran.list())); !slices.Equal(got, []string{"1/1", "2/1", "3/1", "4/1", "5/5"}) {
		t.Errorf("these ran: %v", got)
	}
	if counter, _ := store.Get(ctx, "kith/jobs/q/bytes"); string(counter.Value) != "0" {
		t.Errorf("the empty queue counts %s bytes", counter.Value)
	}
	if w.Stop(); <-done != nil {
		t.Error("Run failed")
	}
}
