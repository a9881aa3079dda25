//go:build linux

package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/shard"
)

func TestShardsJournal(t *testing.T) {
	long.Test(t)
	kith, api, dir := startAgentForLocks(t)
	c, err := client.New(api, "")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	own := func(ctx context.Context, s *client.Shard) error {
		m, err := shard.OpenMachine(ctx, s, func(sum *int, n int) int { *sum += n; return *sum })
		if err != nil {
			return err
		}
		return m.Serve(nil)
	}
	work := func() (stop func()) {
		ctx, cancel := context.WithCancel(t.Context())
		options := client.ShardOptions{Machines: true, Session: client.SessionOptions{TTL: time.Minute}}
		result := make(chan error, 1)
		go func() { result <- c.RunShards(ctx, "sums", 2, own, options) }()
		wait.Until(t, "the set has a worker", func() bool { return kith("shards", "sums").code == exitOK })
		return func() { cancel(); <-result }
	}
	add := func(id, n, sum string) {
		t.Helper()
		kith("shards", "call", "sums", "--index", "1", "--request-id", id, "", n).want(t, exitOK, sum)
	}

	stop := work()
	add("first", "100", "100")
	add("second", "666", "766")
	kith("shards", "journal", "show", "sums", "1").want(t, exitOK, "shard 1 of 2, 2 events", "second", "666")
	kith("shards", "journal", "show", "sums", "0").want(t, exitAbsent, "has no journal")
	kith("shards", "journal", "show", "sums", "key").want(t, exitUsage, "not the index")

	file, text := filepath.Join(dir, "sums.json"), kith("shards", "journal", "export", "sums", "1").want(t, exitOK).out
	if err := os.WriteFile(file, []byte(strings.Replace(text, `"value": 666`, `"value": 20`, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	kith("shards", "journal", "import", "sums", "1", file, "--wait", "0").want(t, exitFailed, "has an owner")
	stop()

	kith("shards", "journal", "import", "sums", "0", file).want(t, exitFailed, "is the journal of shard 1")
	kith("shards", "journal", "import", "sums", "1", file).want(t, exitOK, "2 events")
	kith("shards", "journal", "import", "sums", "1", file).want(t, exitFailed, "--force")
	kith("shards", "journal", "import", "sums", "1", file, "--force").want(t, exitOK)

	defer work()()
	add("first", "100", "100")
	add("third", "3", "123")
}
