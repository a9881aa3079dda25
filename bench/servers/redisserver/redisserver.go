// Package redisserver runs Redis for the benchmarks: a primary, which is node 0, and two replicas. It is
// apart from package servers, so that the other benchmarks do not link Redis's client.
package redisserver

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/kith-go/kith/bench/harness"
)

// The systems of Redis. The kinds of their load generators end with "-load".
const (
	// Durable acknowledges a write when the primary and one replica have synced it, as a majority does.
	Durable = "redis"
	// Defaults waits for no disk and no replica.
	Defaults = "redis-defaults"
)

// AckInterval is how often a replica reports its progress unasked. Callers that begin together can
// all wait in WAITAOF for that report, so a warm-up of [Durable] must outlast it.
const AckInterval = time.Second

// Is reports whether a system is one of Redis.
func Is(name string) bool { return name == Durable || name == Defaults }

// Find returns the server that "make bench-redis" installs, or else the one in PATH. The path is
// empty if neither has WAITAOF.
func Find() (path, version string) {
	for _, path := range []string{"../bin/redis/bin/redis-server", "redis-server"} {
		out, _ := exec.Command(path, "--version").Output() // empty if there is no such program
		var major, minor, patch int
		fmt.Sscanf(string(out), "Redis server v=%d.%d.%d", &major, &minor, &patch)
		if major > 7 || major == 7 && minor >= 2 {
			return path, fmt.Sprintf("%d.%d.%d", major, minor, patch)
		}
	}
	return "", ""
}

// Config returns the configuration of a system, with the server at path and its state below dir.
func Config(path, name, dir string) harness.ClusterConfig {
	return harness.ClusterConfig{
		System:        name,
		Dir:           filepath.Join(dir, name),
		LoadGenerator: true,
		Command:       func(s harness.Spec) (*exec.Cmd, error) { return exec.Command(path, arguments(s)...), nil },
	}
}

func arguments(s harness.Spec) []string {
	self := s.Members[s.Node]
	args := []string{"--bind", "127.0.0.1", "--port", fmt.Sprint(self.Client), "--dir", self.Dir}
	args = append(args, "--repl-diskless-sync-delay", "0") // only shortens the start
	if s.Node != 0 {
		args = append(args, "--replicaof", "127.0.0.1", fmt.Sprint(s.Members[0].Client))
	}
	if s.Kind == Durable {
		args = append(args, "--appendonly", "yes", "--appendfsync", "always")
	}
	return args
}

// Client is a client of the primary, and a [harness.Prober].
type Client struct {
	harness.NoProber
	Primary *redis.Client
}

// Dial returns the client of a load generator. It has a connection for each caller, because WAITAOF
// blocks one. The caller must close Primary.
func Dial(s harness.Spec, callers int) Client {
	primary := redis.NewClient(&redis.Options{Addr: s.Members[0].ClientAddr(), PoolSize: callers, MaxRetries: -1})
	if s.Kind == Durable+"-load" {
		primary.AddHook(waitForDisks{primary})
	}
	return Client{Primary: primary}
}

// Probe implements [harness.Prober]. It fails until both replicas follow.
func (c Client) Probe(ctx context.Context, _ int) error {
	const replicas, timeoutMs = harness.ClusterSize - 1, 100
	pipe := c.Primary.Pipeline()
	pipe.Incr(ctx, "probe")
	following := pipe.Do(ctx, "WAIT", replicas, timeoutMs)
	if _, err := pipe.Exec(ctx); err != nil {
		return err
	}
	if n, _ := following.Int(); n < replicas {
		return fmt.Errorf("redis: %d replicas follow", n)
	}
	return c.Primary.Incr(ctx, "probe").Err()
}

// Leader implements [harness.Prober].
func (Client) Leader(context.Context, int) (int, error) { return 0, nil }

// waitForDisks is a [redis.Hook] that sends WAITAOF with each write, in the same round trip. So it
// also makes the writes of other libraries durable.
type waitForDisks struct{ client *redis.Client }

func (h waitForDisks) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		switch cmd.Name() {
		case "incr", "set", "eval", "evalsha":
			pipe := h.client.Pipeline()
			pipe.Process(ctx, cmd) // it only queues the command
			pipe.Do(ctx, "WAITAOF", 1, 1, 0)
			_, err := pipe.Exec(ctx)
			return err
		default:
			return next(ctx, cmd)
		}
	}
}

func (waitForDisks) DialHook(next redis.DialHook) redis.DialHook { return next }

func (waitForDisks) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
