package kithcertmagic_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/kith-go/kith"
	kithcertmagic "github.com/kith-go/kith/contrib/certmagic"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func secret(b byte) []byte { return bytes.Repeat([]byte{b}, 32) }

func keyring(t *testing.T, secrets ...[]byte) *kv.Keyring {
	t.Helper()
	ring, err := kv.NewKeyring(secrets...)
	must(t, err)
	return ring
}

func open(t *testing.T, node *kith.Node, ring *kv.Keyring, options ...kithcertmagic.Option) *kithcertmagic.Storage {
	t.Helper()
	s, err := kithcertmagic.New(node, ring, options...)
	must(t, err)
	return s
}

// withCluster runs a test on three nodes in virtual time, with the storages of two of them.
func withCluster(t *testing.T, test func(t *testing.T, c *kithtest.Cluster, alpha, bravo *kithcertmagic.Storage)) {
	opts := kithtest.Options{Logger: slog.New(slog.DiscardHandler)}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		for _, node := range c.Nodes() {
			must(t, node.Ready(t.Context()))
		}
		ring := keyring(t, secret(1))
		test(t, c, open(t, c.Node("alpha"), ring), open(t, c.Node("bravo"), ring))
	})
}

func wantContent(t *testing.T, s certmagic.Storage, name, want string) {
	t.Helper()
	if got, err := s.Load(t.Context(), name); string(got) != want || err != nil {
		t.Errorf("%s contains %q, error %v; want %q", name, got, err, want)
	}
}

// describe returns the results of all reads of a path.
func describe(ctx context.Context, s certmagic.Storage, name string) string {
	text := fmt.Sprintln("exists:", s.Exists(ctx, name))
	for _, recursive := range []bool{false, true} {
		paths, err := s.List(ctx, name, recursive)
		slices.Sort(paths)
		text += fmt.Sprintln("list:", paths, err == nil, errors.Is(err, fs.ErrNotExist))
	}

	info, err := s.Stat(ctx, name)
	text += fmt.Sprintln("stat:", info.Key, info.IsTerminal, info.Modified.IsZero(), err == nil, errors.Is(err, fs.ErrNotExist))
	if info.IsTerminal || err != nil {
		content, err := s.Load(ctx, name)
		text += fmt.Sprintf("load: %d %q %v %v\n", info.Size, content, err == nil, errors.Is(err, fs.ErrNotExist))
	}
	return text
}

// One replica writes, and another one reads what certmagic's own storage would return.
func TestBehavesLikeFileStorage(t *testing.T) {
	files := &certmagic.FileStorage{Path: t.TempDir()}
	withCluster(t, func(t *testing.T, _ *kithtest.Cluster, alpha, bravo *kithcertmagic.Storage) {
		ctx := t.Context()
		compare := func(when string) {
			for _, name := range []string{"", "a", "a/", "a/b", "a/b/c", "a/b/c/d", "a/b.crt", "a/e", "ab", "ab/c", "a-", "top", "none"} {
				if got, want := describe(ctx, bravo, name), describe(ctx, files, name); got != want {
					t.Errorf("%s, %q yields\n%swant\n%s", when, name, got, want)
				}
			}
		}

		for _, f := range [][2]string{
			{"a/b/c/d", "deep"}, {"a/b/f", "\x00\xff"}, {"a/b.crt", "old"}, {"a/b.crt", "new"},
			{"a/e", ""}, {"ab/c", "beside"}, {"/top", "top"}, {"z", "last"},
		} {
			must(t, alpha.Store(ctx, f[0], []byte(f[1])))
			must(t, files.Store(ctx, f[0], []byte(f[1])))
		}
		compare("after the writes")

		for _, name := range []string{"none", "top", "top", "a/b", "a"} {
			must(t, alpha.Delete(ctx, name))
			must(t, files.Delete(ctx, name))
			compare("after the deletion of " + name)
		}

		if err := alpha.Store(ctx, "/", nil); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("a file without a name: %v", err)
		}
	})
}

// certmagic chooses the account whose directory was modified last.
func TestModified(t *testing.T) {
	withCluster(t, func(t *testing.T, _ *kithtest.Cluster, alpha, bravo *kithcertmagic.Storage) {
		ctx := t.Context()
		written := make(map[string]time.Time)
		for _, name := range []string{"users/b/key", "users/a/key", "users/b/account"} {
			time.Sleep(time.Second)
			written[name] = time.Now()
			must(t, alpha.Store(ctx, name, nil))
		}

		for name, newest := range map[string]string{"users/b/key": "users/b/key", "users/a": "users/a/key", "users": "users/b/account"} {
			if info, err := bravo.Stat(ctx, name); !info.Modified.Equal(written[newest]) {
				t.Errorf("%s was modified at %v, error %v; want %v", name, info.Modified, err, written[newest])
			}
		}
	})
}

func TestEncryption(t *testing.T) {
	withCluster(t, func(t *testing.T, c *kithtest.Cluster, alpha, _ *kithcertmagic.Storage) {
		ctx, node := t.Context(), c.Node("bravo")
		time.Sleep(time.Until(time.Date(2000, 1, 1, 0, 1, 0, 0, time.UTC)))
		must(t, alpha.Store(ctx, "site.key", []byte("private")))

		// Stored files must stay readable: never change this format.
		entry, err := node.KV().Get(ctx, "certmagic/site.key")
		must(t, err)
		fields, err := kv.Encrypted[map[string]string](keyring(t, secret(1)), nil).Decode(entry.Value)
		must(t, err)
		if got := fmt.Sprint(fields); got != "map[content:cHJpdmF0ZQ== modified:2000-01-01T00:01:00Z]" {
			t.Errorf("the value is %s", got)
		}
		if bytes.Contains(entry.Value, []byte(fields["content"])) {
			t.Errorf("the value is readable: %q", entry.Value)
		}

		// A replica with another key must not conclude that it has to order a certificate.
		other := open(t, node, keyring(t, secret(2)))
		_, err = other.Load(ctx, "site.key")
		if !errors.Is(err, kv.ErrUnknownEncryptionKey) || errors.Is(err, fs.ErrNotExist) || !other.Exists(ctx, "site.key") {
			t.Errorf("with another key: %v", err)
		}

		both := keyring(t, secret(2), secret(1))
		wantContent(t, open(t, node, both), "site.key", "private")
		_, err = node.KV().Reencrypt(ctx, kithcertmagic.DefaultPrefix, both)
		must(t, err)
		wantContent(t, other, "site.key", "private")
	})
}

func TestPrefixSeparates(t *testing.T) {
	withCluster(t, func(t *testing.T, c *kithtest.Cluster, alpha, _ *kithcertmagic.Storage) {
		ctx := t.Context()
		shop := open(t, c.Node("alpha"), keyring(t, secret(2)), kithcertmagic.Prefix("shop/"))
		for _, s := range []*kithcertmagic.Storage{alpha, shop} {
			must(t, s.Store(ctx, "../file", []byte(s.String())))
			wantTryLock(t, s, "lock", true)
		}

		must(t, shop.Delete(ctx, ""))
		if paths, err := shop.List(ctx, "", true); len(paths) != 0 || err != nil {
			t.Errorf("%q remain, error %v", paths, err)
		}
		wantContent(t, alpha, "file", "kith:certmagic/")
	})
}

func TestNewRejects(t *testing.T) {
	node, ring := new(kith.Node), keyring(t, secret(1))
	for name, args := range map[string]struct {
		node   *kith.Node
		ring   *kv.Keyring
		prefix string
	}{
		"no node":      {nil, ring, "a/"},
		"no keyring":   {node, nil, "a/"},
		"empty prefix": {node, ring, ""},
		"no slash":     {node, ring, "a"},
	} {
		if _, err := kithcertmagic.New(args.node, args.ring, kithcertmagic.Prefix(args.prefix)); !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestNilOption(t *testing.T) {
	s, err := kithcertmagic.New(new(kith.Node), keyring(t, secret(1)), nil, kithcertmagic.Prefix("a/"))
	if err != nil || s.String() != "kith:a/" {
		t.Errorf("got %v, %v", s, err)
	}
}

// A replica that is cut off must not report a file as missing.
func TestWithoutMajority(t *testing.T) {
	withCluster(t, func(t *testing.T, c *kithtest.Cluster, alpha, _ *kithcertmagic.Storage) {
		c.Partition([]string{"alpha"})
		for name, call := range map[string]func(context.Context) error{
			"Load":   func(ctx context.Context) error { _, err := alpha.Load(ctx, "a"); return err },
			"List":   func(ctx context.Context) error { _, err := alpha.List(ctx, "a", false); return err },
			"Stat":   func(ctx context.Context) error { _, err := alpha.Stat(ctx, "a"); return err },
			"Store":  func(ctx context.Context) error { return alpha.Store(ctx, "a", nil) },
			"Delete": func(ctx context.Context) error { return alpha.Delete(ctx, "a") },
			"Lock":   func(ctx context.Context) error { return alpha.Lock(ctx, "a") },
		} {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			if err := call(ctx); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s: %v", name, err)
			}
			cancel()
		}
		c.Heal()
	})
}
