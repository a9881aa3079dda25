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

type total struct{ Sum int }

func (t *total) add(n int) int {
	t.Sum += n
	return t.Sum
}

func TestShardsJournal(t *testing.T) {
	long.Test(t)
	kith, api, dir := startAgentForLocks(t)
	c, err := client.New(api, "")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	own := func(ctx context.Context, s *client.Shard) error {
		m, err := shard.OpenMachine(ctx, s, (*total).add)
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
	kith("shards", "journal", "show", "sums", "1").want(t, exitOK, "shard 1 of 2, 2 stored results", `state: {"Sum":766}`)
	kith("shards", "journal", "show", "sums", "0").want(t, exitAbsent, "has no journal")
	kith("shards", "journal", "show", "sums", "key").want(t, exitUsage, "not the index")

	file, text := filepath.Join(dir, "sums.json"), kith("shards", "journal", "export", "sums", "1").want(t, exitOK).out
	if err := os.WriteFile(file, []byte(strings.Replace(text, `"Sum": 766`, `"Sum": 120`, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	kith("shards", "journal", "import", "sums", "1", file, "--wait", "0").want(t, exitFailed, "has an owner")
	stop()

	kith("shards", "journal", "import", "sums", "0", file).want(t, exitFailed, "is the journal of shard 1")
	kith("shards", "journal", "import", "sums", "1", file, "--dry-run").want(t, exitOK, "changes the snapshot")
	kith("shards", "journal", "import", "sums", "1", file).want(t, exitOK, "imported shard 1", "changes the snapshot")
	kith("shards", "journal", "import", "sums", "1", file).want(t, exitFailed, "--force")
	kith("shards", "journal", "import", "sums", "1", file, "--dry-run").want(t, exitFailed, "--force")
	kith("shards", "journal", "import", "sums", "1", file, "--force").want(t, exitOK)

	stop = work()
	add("first", "100", "100")
	add("large", "9007199254740993", "9007199254741113")
	stop()

	text = kith("shards", "journal", "export", "sums", "1").want(t, exitOK).out
	if err := os.WriteFile(file, []byte(strings.Replace(text, "9007199254741113", "9007199254741112", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	kith("shards", "journal", "import", "sums", "1", file, "--force").want(t, exitFailed, "line ", "--allow-rounded")
	kith("shards", "journal", "import", "sums", "1", file, "--allow-rounded", "--dry-run").want(t, exitOK, "changes the snapshot")

	if err := shard.Reshard(t.Context(), c.ShardJournals("sums", 3), (*total).add, func(*total, func(string) *total) {}, shard.AllowLoss("state.Sum")); err != nil {
		t.Fatal(err)
	}
	kith("doctor").want(t, exitOK, "kith shards journal restore sums")
	kith("shards", "journal", "restore", "sums").want(t, exitOK, "for 2 shards")
	kith("shards", "journal", "restore", "sums").want(t, exitAbsent, "no complete former copy")
	kith("shards", "journal", "discard", "sums").want(t, exitOK)

	defer work()()
	add("third", "3", "9007199254741116")
}
