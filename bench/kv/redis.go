package main

import (
	"context"
	"errors"
	"slices"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers/redisserver"
)

// startRedis starts the selected systems of Redis, and pauses them. Only their adds are measured.
func (b *bench) startRedis() (systems []*harness.System, err error) {
	path, _ := redisserver.Find()
	for _, name := range b.Systems {
		if !redisserver.Is(name) {
			continue
		}
		if path == "" {
			harness.Progress("skipping %s: it needs Redis 7.2 or later; run make bench-redis", name)
			continue
		}

		harness.Progress("starting %s", name)
		c, err := harness.StartCluster(b.supervisor, redisserver.Config(path, name, b.dir))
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

// redisClient is the client and the conn of the primary.
type redisClient struct{ redisserver.Client }

func redisLoad(_ context.Context, s harness.Spec) (client, func(), error) {
	c := &redisClient{redisserver.Dial(s, updateCallers)}
	return c, func() { c.Primary.Close() }, nil
}

func (c *redisClient) conns(_ context.Context, _, n int) ([]conn, error) {
	return slices.Repeat([]conn{c}, n), nil
}

// add implements adder.
func (c *redisClient) add(ctx context.Context, key string) error {
	return c.Primary.Incr(ctx, key).Err()
}

func (*redisClient) put(context.Context, string, []byte) error { return errors.ErrUnsupported }
func (*redisClient) read(context.Context, string) error        { return errors.ErrUnsupported }
func (*redisClient) readLocal(context.Context, string) error   { return errors.ErrUnsupported }
