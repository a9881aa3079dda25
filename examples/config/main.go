// Command config prints settings that all replicas share, and prints them again after each
// change. To change them, start a replica with -set '{"motd":"good morning"}' or run
// `kith set config/app '{"motd":"good morning"}'` on a host with an agent.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
)

// settings is the value of the key config/app, in JSON.
type settings struct {
	Motd     string `json:"motd"`
	MaxUsers int    `json:"max_users"`
}

func main() {
	name := flag.String("name", "", "name of this replica in peers.json; default: the only peer on this host")
	set := flag.String("set", "", "write these settings first, in JSON")
	flag.Parse()

	if err := run(*name, *set); err != nil {
		log.Fatal(err) // only here, because it skips deferred calls
	}
}

// run prints the settings until a signal arrives or the watch fails.
func run(name, set string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	node, err := kith.Start(ctx, kith.Config{Name: name})
	if err != nil {
		return err
	}
	defer node.Leave(context.Background())

	config := kv.Typed[settings](node.KV(), "config/", nil)
	if set != "" {
		var s settings
		if err = json.Unmarshal([]byte(set), &s); err == nil {
			_, err = config.Set(ctx, "app", s)
		}
		if err != nil {
			return err // an error of Set says whether the write may have taken effect
		}
	}

	var last error
	for change, err := range config.Watch(ctx, 0) {
		last = err
		switch {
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
