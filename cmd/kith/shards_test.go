//go:build linux

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/shard"
)

func TestShardsUsage(t *testing.T) {
	for line, text := range map[string]string{
		"shards run tenants true":                             "--count",
		"shards run tenants --count 16385 true":               "16384",
		"shards run tenants --count 4":                        "nothing to run",
		"shards run tenants --count 4 --weight 0 true":        "--weight",
		"shards run tenants --count 4 --drain 0 -- true":      "--drain",
		"shards run tenants --count 4 --load-timeout 1s true": "--ready",
		"shards run tenants --count 4 --max-loads 2 true":     "--ready",
		"shards retry":              "1 arg",
		"shards retry tenants acme": "number of a shard",
		"shards drain":              "1 arg",
		"shards owner tenants":      "2 arg",
		"shards a b":                "at most 1",
	} {
		cli(t, strings.Fields(line)...).want(t, exitUsage, text)
	}
	cli(t, "shards", "run", "tenants", "--count", "4", "no-such-program", "--flag").want(t, exitNotFound)
}

func TestShardsCommands(t *testing.T) {
	long.Test(t)
	kith, api, dir := startAgentForLocks(t)
	kith("shards").want(t, exitOK, "no set of shards")
	for _, line := range []string{"shards tenants", "shards retry tenants", "shards owner tenants k", "shards call tenants k body"} {
		kith(strings.Fields(line)...).want(t, exitAbsent, "no workers")
	}

	// The first command of shard 1 fails.
	const job = `[ $KITH_SHARD = 1 ] && mkdir failed && exit 3; echo $KITH_SHARDS $KITH_SHARD_COUNT $KITH_TOKEN > env.$KITH_SHARD; exec sleep 600`
	const onCall = `[ $KITH_SHARD_KEY = bad ] && echo refused >&2 && exit 1; echo $KITH_SHARD $KITH_SHARD_KEY $(cat)`
	worker := launch(t, dir, "shards", "run", "tenants", "--api", api, "--ttl", "1m", "--count", "3", "--on-call", onCall, "sh", "-c", job)
	wait.Until(t, "a command has failed", func() bool {
		return strings.Contains(worker.err.String(), "shard 1: the command has ended by itself: exit status 3")
	})

	var set client.ShardSet
	wait.Until(t, "each shard has a command with its token", func() bool {
		set = decode[client.ShardSet](t, kith("shards", "tenants", "--json").want(t, exitOK).out)
		for _, s := range set.Shards {
			if text, _ := os.ReadFile(fmt.Sprint(dir, "/env.", s.Index)); string(text) != fmt.Sprintln("tenants 3", s.Token) {
				return false
			}
		}
		return true
	})

	acme := set.Shards[shard.Of("acme", 3)]
	kith("shards").want(t, exitOK, "tenants: 3 shards, 0 moving, 0 without an owner", "working")
	kith("shards", "tenants").want(t, exitOK, "SUCCESSOR", "owned")
	kith("shards", "owner", "tenants", "acme").want(t, exitOK, fmt.Sprintln(acme.Index, acme.Owner, acme.Token))
	kith("shards", "call", "tenants", "acme", "hello").want(t, exitOK, fmt.Sprintln(acme.Index, "acme hello"))
	kith("shards", "call", "tenants", "bad", "hello").want(t, exitFailed, "refused")
	kith("shards", "retry", "tenants", "0", "2").want(t, exitOK, "nothing to retry")
	kith("shards", "retry", "tenants", "3").want(t, exitFailed, "there is no shard 3")
	kith("shards", "run", "tenants", "--count", "4", "true").want(t, exitFailed, "4 shards", "uses 3")

	worker.signal(t, syscall.SIGTERM)
	if code := worker.wait(t); code != exitOK {
		t.Errorf("after SIGTERM the code is %d", code)
	}
	kith("shards", "tenants").want(t, exitAbsent)
}

func TestShardsDrainAndReady(t *testing.T) {
	long.Test(t)
	kith, api, dir := startAgentForLocks(t)
	shows := func(text string) {
		wait.Until(t, "kith shards shows "+text, func() bool { return strings.Contains(kith("shards").out, text) })
	}

	launch(t, dir, "shards", "run", "tenants", "--api", api, "--ttl", "1m", "--count", "2", "--max-shards", "1",
		"--ready", "test -e loaded", "--load-timeout", "100ms", "--drain", "100ms", "sleep", "600")
	shows("no worker has room for 1 shard")
	shows("loading took too long")

	if err := os.WriteFile(filepath.Join(dir, "loaded"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	shows("working, full")

	node := decode[client.ShardSet](t, kith("shards", "tenants", "--json").out).Workers[0].Node
	kith("shards", "drain", "nobody").want(t, exitFailed, "no node with this name")
	kith("shards", "drain", node, "--wait", "1").want(t, exitFailed, `still has 1 shard of "tenants"`)
	kith("shards", "drain", node, "--wait", "0").want(t, exitOK, "is drained")
	kith("shards").want(t, exitOK, "drained: "+node)
	kith("shards", "undrain", node).want(t, exitOK, "takes shards again")
}

// shardJob ignores SIGTERM, and so does its child. It reports the processes of the shard's earlier
// owners that are still alive, and tokens that do not grow.
const shardJob = `
trap '' TERM HUP
[ -e $KITH_SHARD ] && while read worker token pids; do
	[ $token -lt $KITH_TOKEN ] || echo "token $KITH_TOKEN after $token" >> bad
	for pid in $pids; do
		grep -qs ') [^ZX] ' /proc/$pid/stat && echo "$pid of $worker lives" >> bad
	done
done < $KITH_SHARD
sleep 600 &
echo $0 $KITH_TOKEN $$ $! >> $KITH_SHARD
wait`

// shardScene is two workers that share two shards.
type shardScene struct {
	dir      string
	one, two *program
	job      int // the first process of the command of one
}

// startShardScene starts the worker one, with these agents, and two, with charlie.
func startShardScene(t *testing.T, c *agentCluster, ttl string, agents ...string) *shardScene {
	s := &shardScene{dir: t.TempDir()}
	start := func(name, ttl string, agents ...string) *program {
		return c.kith(t, s.dir, agents, "shards", "run", t.Name(), "--count", "2", "--ttl", ttl, "--drain", "300ms", "sh", "-c", shardJob, name)
	}

	s.one = start("one", ttl, agents...)
	s.await(t, "one", 2)
	s.two = start("two", "1m", "charlie")
	s.await(t, "two", 1)
	s.job = s.await(t, "one", 1)
	return s
}

// await waits until a worker has started the latest command of n shards, and returns one of them.
func (s *shardScene) await(t *testing.T, worker string, n int) (pid int) {
	t.Helper()
	wait.Until(t, fmt.Sprintf("%s runs %d shards", worker, n), func() bool {
		found := 0
		for _, index := range []string{"0", "1"} {
			text, _ := os.ReadFile(filepath.Join(s.dir, index))
			if words := strings.Fields(string(text)); len(words) >= 4 && words[len(words)-4] == worker {
				pid, _ = strconv.Atoi(words[len(words)-2])
				found++
			}
		}
		return found == n
	})

	if text, err := os.ReadFile(filepath.Join(s.dir, "bad")); err == nil {
		t.Fatalf("when a command started: %s", text)
	}
	return pid
}

// TestShardsRun: whatever fails, a command is dead before the next owner starts.
func TestShardsRun(t *testing.T) {
	long.Test(t)
	c := startAgentCluster(t)

	// Sessions of five minutes show that the shards do not wait for their end.
	tests := map[string]func(*testing.T){
		"interrupted": func(t *testing.T) {
			s := startShardScene(t, c, "5m", "alpha")
			s.one.signal(t, syscall.SIGTERM)
			s.await(t, "two", 2)
			if code := s.one.wait(t); code != exitOK {
				t.Errorf("the code is %d", code)
			}
		},
		"kith killed": func(t *testing.T) {
			s := startShardScene(t, c, "5m", "alpha")
			s.one.signal(t, syscall.SIGKILL)
			s.await(t, "two", 2)
		},
		"holder killed": func(t *testing.T) {
			s := startShardScene(t, c, "6s", "bravo")
			syscall.Kill(parentOf(t, s.job), syscall.SIGKILL)
			s.await(t, "two", 2)
			if code := s.one.wait(t); code != exitLost {
				t.Errorf("the code is %d", code)
			}
		},
		"holder and command paused": func(t *testing.T) {
			s := startShardScene(t, c, "6s", "bravo")
			syscall.Kill(-s.job, syscall.SIGSTOP)
			syscall.Kill(parentOf(t, s.job), syscall.SIGSTOP)
			s.one.signal(t, syscall.SIGTERM) // the holder gets it when its watchdog continues it
			s.await(t, "two", 2)
		},
		"command killed": func(t *testing.T) {
			s := startShardScene(t, c, "5m", "alpha")
			syscall.Kill(s.job, syscall.SIGKILL) // its child stays
			wait.Until(t, "the shard runs again", func() bool {
				first, _ := os.ReadFile(filepath.Join(s.dir, "0"))
				second, _ := os.ReadFile(filepath.Join(s.dir, "1"))
				return strings.Count(string(first)+string(second), "\n") > 3
			})
			s.await(t, "one", 1)
		},
	}

	t.Run("parallel", func(t *testing.T) {
		for name, test := range tests {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				test(t)
			})
		}
	})

	t.Run("agent paused", func(t *testing.T) {
		s := startShardScene(t, c, "6s", "alpha")
		c.agents["alpha"].signal(t, syscall.SIGSTOP)
		defer c.agents["alpha"].signal(t, syscall.SIGCONT)
		s.await(t, "two", 2)
	})

	t.Run("agent killed", func(t *testing.T) {
		s := startShardScene(t, c, "5m", "bravo", "alpha")
		c.agents["bravo"].signal(t, syscall.SIGKILL)
		wait.Until(t, "the command has ended", func() bool { return !alive(s.job) })
		wait.Until(t, "the worker has joined through the other agent", func() bool {
			return strings.Count(s.one.err.String(), "working on the shards") > 1 && s.await(t, "one", 1) != s.job
		})
	})
}
