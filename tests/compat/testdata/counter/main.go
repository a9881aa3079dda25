// Command counter is a worker that counts the events of each key. It reshards to COUNT first, and
// hands its shards over at an interrupt.
//
//	counter node NAME COUNT
//	counter client API COUNT
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"strconv"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/shard"
)

type counts map[string]int

func (c *counts) add(key string) int {
	(*c)[key]++
	return (*c)[key]
}

func (c *counts) split(to func(string) *counts) {
	for key, n := range *c {
		(*to(key))[key] = n
	}
}

func own[S shard.Owned](ctx context.Context, s S) error {
	m, err := shard.OpenMachine(ctx, s, (*counts).add)
	if err != nil {
		return err
	}
	return m.Serve(nil)
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	count, err := strconv.Atoi(os.Args[3])
	check(err)

	if os.Args[1] == "client" {
		c, err := client.New(os.Args[2], "")
		check(err)
		check(shard.Reshard(ctx, c.ShardJournals("counts", count), (*counts).add, (*counts).split))
		check(c.RunShards(ctx, "counts", count, own, client.ShardOptions{Machines: true}))
		return
	}

	node, err := kith.Start(context.Background(), kith.Config{Name: os.Args[2], PeersPath: "peers.json", Observer: true})
	check(err)
	set := node.Shards("counts", count)
	check(shard.Reshard(ctx, set, (*counts).add, (*counts).split))
	check(set.Run(ctx, own))
	check(node.Leave(context.Background()))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
