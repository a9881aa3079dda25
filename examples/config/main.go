// Command config prints settings that all replicas share, and prints them again after each
// change. To change them, start a replica with -set '{"motd":"good morning"}' or run
// `kith set config/app '{"motd":"good morning"}'` on the host of a replica.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/replica"
)

// settings is the value of the key config/app, in JSON.
type settings struct {
	Motd     string `json:"motd"`
	MaxUsers int    `json:"max_users"`
}

func main() {
	var cfg replica.Config
	flag.StringVar(&cfg.Node.Name, "name", "", "name of this replica in peers.json; default: the only peer on this host")
	set := flag.String("set", "", "write these settings first, in JSON")
	flag.Parse()

	err := replica.Run(context.Background(), cfg, func(ctx context.Context, r *replica.Replica) error {
		return run(ctx, r, *set)
	})
	if err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, r *replica.Replica, set string) error {
	config := kv.Typed[settings](r.Node().KV(), "config/", nil)
	if set != "" {
		var s settings
		if err := json.Unmarshal([]byte(set), &s); err != nil {
			return err
		}
		if _, err := config.Set(ctx, "app", s); err != nil {
			// The error says whether the write may have taken effect. With %w, Run would
			// treat a write that a signal has interrupted as a clean stop.
			return fmt.Errorf("-set: %v", err)
		}
	}

	r.Go(func(ctx context.Context) error { return printSettings(ctx, config) })
	return r.Wait()
}

// printSettings prints the settings after each change, until ctx or the node ends, or the watch fails.
func printSettings(ctx context.Context, config *kv.View[settings]) error {
	var last error
	for change, err := range config.Watch(ctx, 0) {
		last = err
		switch {
		case errors.Is(err, kith.ErrClosed):
			return err // during a stop, this is no failure
		case err != nil:
			log.Print(err) // invalid JSON does not end the watch; other errors do
		case change.Kind == kv.Written && change.Key == "app":
			fmt.Printf("settings at revision %d: %+v\n", change.Revision, change.Value)
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("the watch has ended: %w", last)
}
