package kithscs_test

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alexedwards/scs/v2"

	"github.com/kith-go/kith"
	kithscs "github.com/kith-go/kith/contrib/scs"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
)

var seeds = flag.Uint64("seeds", 1, "how many seeds TestSignOutUnderFaults runs")

func TestSignOutUnderFaults(t *testing.T) {
	long.Test(t)
	for name, touchAfter := range map[string][3]time.Duration{
		"default":    {},
		"TouchAfter": {time.Second, time.Minute, 24 * time.Hour},
	} {
		for seed := range *seeds {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				s := simulate(t, seed, touchAfter, func(store *kithscs.Store, _ *kith.Node) scs.Store { return store })
				t.Logf("%d sign-outs have overtaken %d requests; %d requests have failed", len(s.dead), s.overtaken.Load(), s.failed.Load())

				if n := s.revived.Load(); n > 0 {
					t.Errorf("%d requests have loaded a session after its sign-out", n)
				}
				if s.overtaken.Load() == 0 || s.failed.Load() == 0 {
					t.Error("the run lacks a race or a fault")
				}
			})
		}
	}
}

// withoutTombstones is a store with a deliberate bug: it commits deleted tokens.
type withoutTombstones struct {
	*kithscs.Store
	node *kith.Node
}

func (s withoutTombstones) CommitCtx(ctx context.Context, token string, data []byte, expiry time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, kithscs.DefaultTimeout)
	defer cancel()

	if _, _, err := s.node.KV().DeletePrefix(ctx, kithscs.DefaultPrefix+"deleted/"); err != nil {
		return err
	}
	return s.Store.CommitCtx(ctx, token, data, expiry)
}

func TestFaultsCatchMissingTombstones(t *testing.T) {
	long.Test(t)
	s := simulate(t, 0, [3]time.Duration{}, func(store *kithscs.Store, node *kith.Node) scs.Store {
		return withoutTombstones{store, node}
	})
	if s.revived.Load() == 0 {
		t.Error("no session was revived")
	}
}

// simulation is three replicas of the site under faults, and users who sign in and out.
type simulation struct {
	t       *testing.T
	cluster *kithtest.Cluster
	wrap    func(*kithscs.Store, *kith.Node) scs.Store
	sites   [3]atomic.Pointer[site] // the site of a stopped node stays, and fails

	touchAfter [3]time.Duration // of each replica

	revived   atomic.Int64 // requests that began after a sign-out, and loaded its session
	overtaken atomic.Int64 // requests that loaded a session, and ended after its sign-out
	failed    atomic.Int64

	mu   sync.Mutex
	dead []string // tokens whose sign-out has succeeded
}

// simulate rotates the keyring in three rolling deploys, with kills and partitions between their steps.
func simulate(t *testing.T, seed uint64, touchAfter [3]time.Duration, wrap func(*kithscs.Store, *kith.Node) scs.Store) *simulation {
	s := &simulation{touchAfter: touchAfter, wrap: wrap}
	options := kithtest.Options{
		Seed:       seed,
		Conditions: memnet.Conditions{Delay: 5 * time.Millisecond},
		Logger:     slog.New(slog.DiscardHandler),
	}
	cluster(t, options, func(t *testing.T, c *kithtest.Cluster) {
		s.t, s.cluster = t, c
		keys := [3][][]byte{{oldKey}, {oldKey}, {oldKey}} // of each replica
		for i, node := range c.Nodes() {
			s.serve(i, node, keys[i])
		}
		resident := signIn(t, s.sites[0].Load(), "resident")

		ctx, stop := context.WithCancel(t.Context())
		var users sync.WaitGroup
		defer users.Wait()
		defer stop()
		for i := range uint64(8) {
			random := rand.New(rand.NewPCG(seed, i+1))
			users.Go(func() {
				for visit := 0; ctx.Err() == nil; visit++ {
					s.visit(random, fmt.Sprintf("user%d.%d", i, visit))
				}
			})
		}

		random := rand.New(rand.NewPCG(seed, 0))
		for _, next := range [][][]byte{{oldKey, nextKey}, {nextKey, oldKey}, {nextKey}} {
			if len(next) == 1 {
				_, err := c.Node("alpha").KV().Reencrypt(ctx, kithscs.DefaultPrefix, newKeyring(t, keys[0]...))
				must(t, err)
			}
			for i, name := range kithtest.Names(3) {
				s.fault(random, keys)
				c.Leave(name)
				keys[i] = next
				s.serve(i, c.Restart(name), keys[i])
			}
		}
		stop()
		users.Wait()

		for _, node := range c.Nodes() {
			must(t, node.Ready(t.Context()))
		}
		last := s.sites[0].Load()
		resident.want(t, last, "/me", "resident")
		for _, token := range s.dead {
			_, found, err := last.sessions.Store.Find(token)
			must(t, err)
			if found {
				s.revived.Add(1)
			}
		}
	})
	return s
}

// serve starts the site of a replica. With IdleTimeout, each request commits its session again.
func (s *simulation) serve(i int, node *kith.Node, keys [][]byte) {
	site := newSite(s.wrap(newTouchingStore(s.t, node, s.touchAfter[i], keys...), node))
	site.sessions.IdleTimeout = time.Hour
	s.sites[i].Store(site)
}

// fault injects a fault for some seconds, and ends it.
func (s *simulation) fault(random *rand.Rand, keys [3][][]byte) {
	names := kithtest.Names(3)
	victims := random.Perm(3)[:1+random.IntN(2)]
	duration := time.Second + upTo(random, 8*time.Second)

	if stop := []func(string){s.cluster.Kill, s.cluster.PowerOff, nil, nil}[random.IntN(4)]; stop != nil {
		for _, i := range victims {
			stop(names[i])
		}
		time.Sleep(duration)
		for _, i := range victims {
			s.serve(i, s.cluster.Restart(names[i]), keys[i])
		}
	} else {
		var groups [][]string
		for _, i := range victims {
			groups = append(groups, []string{names[i]})
		}
		s.cluster.Partition(groups...)
		time.Sleep(duration)
		s.cluster.Heal()
	}
	time.Sleep(3 * time.Second)
}

// visit signs a user in and out, while other requests use the session.
func (s *simulation) visit(random *rand.Rand, user string) {
	time.Sleep(upTo(random, time.Second))
	b := newBrowser()
	if _, err := s.request(random, b, "/login?"+user); err != nil {
		return
	}
	token := b.token()

	var signedOut atomic.Bool
	use := func(random *rand.Rand, path string) {
		late := signedOut.Load()
		got, _ := s.request(random, browserWith(token), path)
		switch {
		case got == user && late:
			s.revived.Add(1)
		case got == user && signedOut.Load():
			s.overtaken.Add(1)
		}
	}

	// Some of these commit within milliseconds of the sign-out, and some after a fault.
	var others sync.WaitGroup
	for _, longest := range []time.Duration{50 * time.Millisecond, 100 * time.Millisecond, 8 * time.Second} {
		random := rand.New(rand.NewPCG(random.Uint64(), 0))
		others.Go(func() {
			use(random, "/slow?"+upTo(random, longest).String())
			use(random, "/me")
		})
	}

	time.Sleep(upTo(random, 50*time.Millisecond))
	path := []string{"/logout", "/logout-everywhere?" + user}[random.IntN(2)]
	if _, err := s.request(random, b, path); err == nil {
		signedOut.Store(true)
		s.mu.Lock()
		s.dead = append(s.dead, token)
		s.mu.Unlock()
	}
	use(random, "/me")
	others.Wait()
}

// request asks a random replica. One caller in five gives up within a few round trips.
func (s *simulation) request(random *rand.Rand, b browser, path string) (user string, err error) {
	patience := time.Minute
	if random.IntN(5) == 0 {
		patience = upTo(random, 60*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()

	if user, err = b.get(ctx, s.sites[random.IntN(3)].Load(), path); err != nil {
		s.failed.Add(1)
	}
	return user, err
}

func upTo(random *rand.Rand, longest time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(longest)))
}
