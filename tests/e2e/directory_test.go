//go:build unix

package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/tests/check"
)

// startFails starts a node that must fail to start, with an error that contains the words.
func (c *cluster) startFails(config Config, words ...string) {
	c.T.Helper()
	c.contains(fmt.Sprint(c.StartFails(config)), words...)
}

// contains fails the test unless text contains all words.
func (c *cluster) contains(text string, words ...string) {
	c.T.Helper()
	for _, word := range words {
		if !strings.Contains(text, word) {
			c.T.Errorf("%q does not contain %q", text, word)
		}
	}
}

// works fails the test unless all of the nodes read what each of them writes.
func (c *cluster) works(names ...string) {
	c.T.Helper()
	for _, writer := range names {
		revision := c.Must(writer, check.Op{Kind: check.Set, Key: "works", Value: writer}).Revision
		for _, name := range names {
			if r := c.Must(name, check.Op{Kind: check.Get, Key: "works"}); r.Value != writer || r.Revision != revision {
				c.T.Errorf("%s wrote %q@%d, %s reads %q@%d", writer, writer, revision, name, r.Value, r.Revision)
			}
		}
	}
}

// TestUnusableDirectory: a node whose directory is a file, or not writable, does not start and
// says which one it is.
func TestUnusableDirectory(t *testing.T) {
	c := newCluster(t, "alpha")
	config := c.Config("alpha")
	if err := os.WriteFile(config.Dir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c.startFails(config, config.Dir, "not a directory", "Config.Dir")

	config.Dir = filepath.Join(c.Dir, "read-only")
	if err := os.Mkdir(config.Dir, 0o555); err != nil {
		t.Fatal(err)
	}
	if os.Geteuid() == 0 { // root can write everywhere
		config.UID = 65534 // the user nobody
		c.makeReadable()
	}
	c.startFails(config, config.Dir, "permission denied", "Config.Dir")
}

// makeReadable lets every user read the cluster's files, and removes the key, which only its
// owner may read. It skips the test if other users still cannot.
func (c *cluster) makeReadable() {
	c.T.Helper()
	if err := os.Remove(filepath.Join(c.Dir, "key")); err != nil {
		c.T.Fatal(err)
	}
	for _, dir := range []string{c.Dir, filepath.Dir(c.Dir)} { // both are made by package testing
		if err := os.Chmod(dir, 0o755); err != nil {
			c.T.Fatal(err)
		}
	}
	for dir := filepath.Dir(c.Dir); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if info, err := os.Stat(dir); err != nil || info.Mode()&0o001 == 0 {
			c.T.Skipf("other users cannot enter %s", dir)
		}
	}
}

// TestDamagedLog flips one bit in the log of a node that is down. The node returns as a new member and keeps the old state
// beside the new one. The others continue (S3, S4).
func TestDamagedLog(t *testing.T) {
	long.Test(t)
	c := startCluster(t, "alpha", "bravo", "charlie")
	for i := range 200 {
		c.Must("alpha", check.Op{Kind: check.Set, Key: fmt.Sprint("k", i), Value: strings.Repeat("x", 600)})
	}
	c.Kill("charlie")
	c.damage(filepath.Join(c.NodeDir("charlie"), "log"))
	for range 2 {
		c.Start("charlie")
		c.works("alpha", "bravo")
		c.Eventually("charlie to be a voter again", func() bool {
			s, ok := c.Status("charlie")
			return ok && s.RaftID == 4 && s.State == "follower"
		})
		c.works("alpha", "bravo", "charlie")
		c.Kill("charlie")
	}
	if old, err := filepath.Glob(filepath.Join(c.NodeDir("charlie"), "log.lost-*", "*.wal")); err != nil || len(old) == 0 {
		t.Errorf("the damaged log is missing: %q, %v", old, err)
	}
}

// TestDamagedLogAlone does the same to a cluster of one: no other member can admit it, so it keeps its state, takes no part in
// consensus, and says so in its status and in every call.
func TestDamagedLogAlone(t *testing.T) {
	long.Test(t)
	c := startCluster(t, "alpha")
	for i := range 200 {
		c.Must("alpha", check.Op{Kind: check.Set, Key: fmt.Sprint("k", i), Value: strings.Repeat("x", 600)})
	}
	c.Kill("alpha")
	c.damage(filepath.Join(c.NodeDir("alpha"), "log"))
	for range 2 { // a restart changes nothing
		c.Start("alpha")
		c.Eventually("alpha to report lost state", func() bool {
			s, ok := c.Status("alpha")
			return ok && s.State == "lost"
		})
		s, _ := c.Status("alpha")
		c.contains(s.Problem, "lost its state", c.NodeDir("alpha"))
		c.contains(strings.Join(s.Problems, "\n"), "takes no part in consensus", c.NodeDir("alpha"))
		c.refusesCalls("alpha")
		c.Kill("alpha")
	}
}

// damage flips a bit in the middle of the used part of the log.
func (c *cluster) damage(dir string) {
	c.T.Helper()
	segments, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil {
		c.T.Fatal(err)
	}
	for _, path := range segments {
		content, err := os.ReadFile(path)
		if err != nil {
			c.T.Fatal(err)
		}
		used := len(bytes.TrimRight(content, "\x00"))
		if used < 16<<10 {
			continue // preallocated
		}
		content[used/2] ^= 0x10
		if err := os.WriteFile(path, content, 0o600); err != nil {
			c.T.Fatal(err)
		}
		return
	}
	c.T.Fatalf("no log in %s", dir)
}

// refusesCalls fails the test unless every call on the node fails with ErrStateLost.
func (c *cluster) refusesCalls(name string) {
	c.T.Helper()
	set := check.Op{Kind: check.Set, Key: "works", Value: name}
	for _, op := range []check.Op{
		{Kind: check.Get, Key: "works"}, {Kind: check.List}, set, {Kind: check.Delete, Key: "works"},
		{Kind: check.DeletePrefix, Key: "w"}, {Kind: check.Txn, Then: []check.Op{set}},
	} {
		if r := c.Client(name).Do(c.T.Context(), op); r.Outcome != outcome.NotDone || !errors.Is(r.Err, kith.ErrStateLost) {
			c.T.Errorf("%s on %s: %v", op, name, r)
		}
	}
	p := c.Node(name)
	watch := p.Watch(c.T.Context(), "", 0, "", func(change kv.Change) { c.T.Errorf("%s sends %v", name, change) })
	for _, err := range []error{p.Ready(c.T.Context()), watch} {
		if !errors.Is(err, kith.ErrStateLost) {
			c.T.Errorf("%s: %v", name, err)
		}
	}
}
