//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/transport"
)

const (
	workers   = "demo/workers" // the group that all replicas join; its first member leads
	leaderKey = "demo/leader"  // the key to which the leader writes its name
	counter   = "demo/counter" // the key that the leader increments
	news      = "demo/news"    // the topic that all replicas subscribe to
	greet     = "demo/greet"   // a function that only charlie has
	tick      = "demo/tick"    // a function that the cluster calls every second, on one replica
)

// runReplica is the program that the demo runs several copies of: a node with its HTTP API, a
// subscription, shards, and work that one replica at a time does. It prints a line for each event. A
// replica that is not in the peers file joins the cluster through the address of a member. After
// SIGTERM it leaves the cluster for good.
func runReplica(dir, name, member string) error {
	go func() { // standard input ends with the demo, however that ends
		io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	ctx := context.Background()
	key, err := os.ReadFile(dir + "/key")
	if err != nil {
		return err
	}
	token, err := os.ReadFile(dir + "/token")
	if err != nil {
		return err
	}
	config := kith.Config{
		Name: name, PeersPath: dir + "/peers.json", Dir: dir + "/" + name, Key: strings.TrimSpace(string(key)),
		Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)),
	}
	if member != "" {
		config.PeersPath, config.Join = "", member
		if config.JoinPort, err = freePort(joinPorts, nil); err != nil {
			return err
		}
	}
	node, err := kith.Start(ctx, config)
	if err != nil {
		return err
	}
	ln, err := httpapi.Listen(ctx, "127.0.0.1:0", "")
	if err != nil {
		return err
	}
	go httpapi.Serve(ctx, ln, httpapi.New(node, httpapi.Options{Token: string(token)}))
	sub, err := node.Subscribe(news)
	if err != nil {
		return err
	}
	go func() {
		for m, err := range sub.All(ctx) {
			if err == nil {
				fmt.Println("received", string(m.Body))
			}
		}
	}()
	if err := addFunctions(ctx, node); err != nil {
		return err
	}
	web, err := serveWeb(node)
	if err != nil {
		return err
	}

	busy := make(chan os.Signal, 1)
	signal.Notify(busy, syscall.SIGUSR1)
	go computeOnSignal(node, busy)

	terminated := make(chan os.Signal, 1)
	signal.Notify(terminated, syscall.SIGTERM)
	fmt.Println("ready", ln.Addr())

	go serveTenants(ctx, node, web)
	go func() {
		err := node.Group(workers).Lead(ctx, 1, func(ctx context.Context) error { return lead(ctx, node) })
		slog.Info("this replica does not lead again", "error", err)
	}()

	select {
	case <-terminated:
		return node.Retire(ctx)
	case <-node.Context().Done():
		return context.Cause(node.Context())
	}
}

// addFunctions registers the functions of this replica, and the schedule of tick.
func addFunctions(ctx context.Context, node *kith.Node) error {
	err := node.Handle(tick, func(_ context.Context, m transport.Message) (transport.Message, error) {
		fmt.Println("tick", m.Header[cron.FireTime])
		return transport.Message{}, nil
	})
	if err == nil && node.Name() == "charlie" {
		err = node.Handle(greet, func(_ context.Context, m transport.Message) (transport.Message, error) {
			return transport.Message{Body: append([]byte("hello "), m.Body...)}, nil
		})
	}
	if err != nil {
		return err
	}
	_, err = cron.Add(ctx, node, "@every 1s", tick, nil, cron.Name(tick))
	return err
}

// lead runs on one replica at a time, until ctx ends. Then it writes once more on purpose, as a
// program would that was paused between checking its context and writing. kv.IfHeld makes that
// write harmless.
func lead(ctx context.Context, node *kith.Node) error {
	write := func() error {
		_, err := node.KV().Set(context.Background(), leaderKey, []byte(node.Name()), kv.IfHeld(group.MemberOf(ctx)))
		return err
	}
	if err := write(); err != nil {
		slog.Warn("the leader cannot write", "error", err)
	} else {
		fmt.Println("leads", group.MemberOf(ctx).Token())
	}
	work(ctx, node)
	fmt.Println("late write:", write())
	return nil
}

// work increments the counter until ctx ends. For each increment it prints the fencing token, a
// time at which this replica led, and the new value.
func work(ctx context.Context, node *kith.Node) {
	pace := time.NewTicker(5 * time.Millisecond)
	defer pace.Stop()

	// The clock is read before the context is checked, so the replica still led at that time.
	for now := time.Now(); ctx.Err() == nil; now = time.Now() {
		if value, err := increment(ctx, node); err == nil {
			fmt.Println("works", group.MemberOf(ctx).Token(), now.UnixNano(), value)
		}
		<-pace.C
	}
}

// increment reads the counter and writes the next value. That is correct only if no other replica
// does it at the same time.
func increment(ctx context.Context, node *kith.Node) (int, error) {
	value := 0
	entry, err := node.KV().Get(ctx, counter)
	if err == nil {
		value, err = strconv.Atoi(string(entry.Value))
	}
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return 0, err
	}

	value++
	_, err = node.KV().Set(ctx, counter, []byte(strconv.Itoa(value)), kv.IfHeld(group.MemberOf(ctx)))
	return value, err
}
