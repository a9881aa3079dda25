package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/kith-go/kith/bench/harness"
)

// The systems of Redis are a primary, which is node 0, and two replicas. Only their adds are measured.
const (
	redisDurable  = "redis"
	redisDefaults = "redis-defaults"
)

func isRedis(name string) bool { return name == redisDurable || name == redisDefaults }

// findRedis returns the server that "make bench-redis" installs, or else the one in PATH. The path is
// empty if neither has WAITAOF.
func findRedis() (path, version string) {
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

// startRedis starts the selected systems of Redis, and pauses them.
func (b *bench) startRedis() (systems []*harness.System, err error) {
	path, _ := findRedis()
	for _, name := range b.Systems {
		if !isRedis(name) {
			continue
		}
		if path == "" {
			harness.Progress("skipping %s: it needs Redis 7.2 or later; run make bench-redis", name)
			continue
		}

		harness.Progress("starting %s", name)
		c, err := harness.StartCluster(b.supervisor, harness.ClusterConfig{
			System:        name,
			Dir:           filepath.Join(b.dir, name),
			LoadGenerator: true,
			Command:       func(s harness.Spec) (*exec.Cmd, error) { return exec.Command(path, redisArgs(s)...), nil },
		})
		if err == nil {
			err = c.Pause()
		}
		if err != nil {
			return nil, err
		}
		systems = append(systems, &harness.System{Name: name, Cluster: c})
	}
	return systems, nil
}

func redisArgs(s harness.Spec) []string {
	self := s.Members[s.Node]
	args := []string{"--bind", "127.0.0.1", "--port", fmt.Sprint(self.Client), "--dir", self.Dir}
	if s.Node != 0 {
		args = append(args, "--replicaof", "127.0.0.1", fmt.Sprint(s.Members[0].Client))
	}
	if s.Kind == redisDurable {
		args = append(args, "--appendonly", "yes", "--appendfsync", "always")
	}
	return args
}

// redisClient is the client and the conn of the primary. Its pool has a connection for each caller,
// because WAITAOF blocks one.
type redisClient struct {
	harness.NoProber
	primary *redis.Client
	durable bool
}

func redisLoad(_ context.Context, s harness.Spec) (client, func(), error) {
	primary := redis.NewClient(&redis.Options{Addr: s.Members[0].ClientAddr(), PoolSize: updateCallers, MaxRetries: -1})
	return &redisClient{primary: primary, durable: s.Kind == redisDurable+"-load"}, func() { primary.Close() }, nil
}

// Probe implements [harness.Prober]. It fails until both replicas follow.
func (c *redisClient) Probe(ctx context.Context, _ int) error {
	const replicas, timeoutMs = harness.ClusterSize - 1, 100
	pipe := c.primary.Pipeline()
	pipe.Incr(ctx, "probe")
	following := pipe.Do(ctx, "WAIT", replicas, timeoutMs)
	if _, err := pipe.Exec(ctx); err != nil {
		return err
	}
	if n, _ := following.Int(); n < replicas {
		return fmt.Errorf("redis: %d replicas follow", n)
	}
	return c.add(ctx, "probe")
}

// Leader implements [harness.Prober].
func (c *redisClient) Leader(context.Context, int) (int, error) { return 0, nil }

func (c *redisClient) conns(_ context.Context, _, n int) ([]conn, error) {
	return slices.Repeat([]conn{c}, n), nil
}

// add implements adder. A durable one waits for the disks of the primary and of one replica, in the
// same round trip.
func (c *redisClient) add(ctx context.Context, key string) error {
	if !c.durable {
		return c.primary.Incr(ctx, key).Err()
	}

	pipe := c.primary.Pipeline()
	pipe.Incr(ctx, key)
	pipe.Do(ctx, "WAITAOF", 1, 1, 0)
	_, err := pipe.Exec(ctx)
	return err
}

func (*redisClient) put(context.Context, string, []byte) error { return errors.ErrUnsupported }
func (*redisClient) read(context.Context, string) error        { return errors.ErrUnsupported }
func (*redisClient) readLocal(context.Context, string) error   { return errors.ErrUnsupported }
