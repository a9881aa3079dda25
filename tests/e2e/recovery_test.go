//go:build unix

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/recovery"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/tests/check"
)

// TestRestoreAndRecover restores a backup that was made while clients wrote, on nodes with other addresses. Then the new cluster loses
// two of its three nodes, and recovers from the third. Everything acknowledged is there, and revisions only grow.
func TestRestoreAndRecover(t *testing.T) {
	long.Test(t)
	first := startCluster(t, "alpha", "bravo", "charlie")
	var writers sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer writers.Wait()
	defer stop()
	var acknowledged atomic.Int64
	writers.Go(func() {
		for i := int64(0); ctx.Err() == nil; i++ {
			if r := first.Client("alpha").Do(ctx, check.Op{Kind: check.Set, Key: fmt.Sprintf("n/%06d", i), Value: "x"}); r.Outcome != outcome.Done {
				return
			}
			acknowledged.Store(i + 1)
		}
	})
	first.Eventually("writes", func() bool { return acknowledged.Load() > 100 })
	before, path := acknowledged.Load(), filepath.Join(t.TempDir(), "backup")
	if err := first.Node("bravo").Backup(ctx, path); err != nil {
		t.Fatal(err)
	}
	first.Eventually("more writes", func() bool { return acknowledged.Load() > before+100 })
	stop()
	writers.Wait()
	last := first.Must("alpha", check.Op{Kind: check.Set, Key: "last", Value: "first"}).Revision
	first.Stop()

	c := newCluster(t, "alpha", "bravo", "charlie")
	c.restore(path, "alpha")
	for _, name := range c.Names {
		c.Start(name)
	}
	c.awaitVoters(c.Names...)
	last = c.continues(before, last)

	c.Kill(c.Names...)
	for _, lost := range []string{"bravo", "charlie"} {
		if err := os.RemoveAll(c.NodeDir(lost)); err != nil {
			t.Fatal(err)
		}
	}
	d, err := recovery.OpenDirectory(c.NodeDir("alpha"))
	c.begin(d, err)
	for _, name := range c.Names {
		c.Start(name)
	}
	c.awaitVoters(c.Names...)
	c.continues(before, last)
}

func (c *cluster) restore(path, name string) {
	c.T.Helper()
	f, err := os.Open(path)
	if err != nil {
		c.T.Fatal(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		c.T.Fatal(err)
	}
	b, err := recovery.Open(f, info.Size())
	if err != nil {
		c.T.Fatal(err)
	}
	d, err := b.CreateDirectory(c.NodeDir(name), name)
	c.begin(d, err)
}

// begin begins a new cluster with a directory.
func (c *cluster) begin(d *recovery.Directory, err error) {
	c.T.Helper()
	if err != nil {
		c.T.Fatal(err)
	}
	defer d.Close()
	if _, err := d.StartCluster(time.Now()); err != nil {
		c.T.Fatal(err)
	}
}

// awaitVoters waits until the named nodes, and no others, vote.
func (c *cluster) awaitVoters(names ...string) {
	c.T.Helper()
	c.Eventually(strings.Join(names, ", ")+" to vote", func() bool {
		for _, name := range names {
			s, _ := c.Status(name)
			var voters []string
			itself := false
			for _, m := range s.Members {
				if m.Voter {
					voters = append(voters, m.Name)
					itself = itself || m.RaftID == s.RaftID
				}
			}
			slices.Sort(voters)
			if !itself || !slices.Equal(voters, names) {
				return false
			}
		}
		return true
	})
}

// continues checks that every node has the keys and that revisions go on after last. It returns the newest one.
func (c *cluster) continues(keys int64, last uint64) uint64 {
	c.T.Helper()
	for _, name := range c.Names {
		r := c.Must(name, check.Op{Kind: check.All, Key: "n/"})
		have := make(map[string]bool)
		for _, e := range r.Entries {
			have[e.Key] = true
		}
		for i := range keys {
			if key := fmt.Sprintf("n/%06d", i); !have[key] {
				c.T.Fatalf("%s does not have %s of %d keys", name, key, keys)
			}
		}
		next := c.Must(name, check.Op{Kind: check.Set, Key: "last", Value: strings.ToUpper(name)}).Revision
		if next <= last {
			c.T.Errorf("%s continues with revision %d after %d", name, next, last)
		}
		last = next
	}
	return last
}
