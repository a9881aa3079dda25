// Command three-of-n runs a worker on three of any number of replicas. Start five and kill one that
// works: one of the waiting replicas takes over.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
)

// workers is the number of replicas that work at a time.
const workers = 3

func main() {
	name := flag.String("name", "", "name of this replica in peers.json; default: the only peer on this host")
	flag.Parse()

	if err := run(*name); err != nil {
		log.Fatal(err) // only here, because it skips deferred calls
	}
}

// run takes part in the group until a signal arrives or something fails.
func run(name string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	node, err := kith.Start(ctx, kith.Config{Name: name})
	if err != nil {
		return err
	}
	defer node.Leave(context.Background())

	api := node.Group("api")
	failed := make(chan error, 2)
	go func() { failed <- api.Lead(context.Background(), workers, work) }() // Leave ends Lead; the signal does not
	go func() { failed <- printMembers(ctx, api) }()
	select {
	case <-ctx.Done():
		return nil
	case err := <-failed:
		return err
	}
}

// printMembers prints the group after each change, until ctx ends.
func printMembers(ctx context.Context, api *group.Group) error {
	for view, err := range api.Watch(ctx) {
		if err != nil {
			return err
		}
		members := view.Members
		working := min(workers, len(members))
		fmt.Println("working:", names(members[:working]), "waiting:", names(members[working:]))
	}
	return nil
}

// work runs on three replicas at a time: ctx ends before another replica takes over. A replica
// keeps working when others join or leave.
func work(ctx context.Context) error {
	member := group.MemberOf(ctx)
	fmt.Printf("%s works, with token %d\n", member.Name(), member.Token())
	<-ctx.Done() // a real worker works here
	fmt.Printf("%s has stopped: %v\n", member.Name(), context.Cause(ctx))
	return nil
}

func names(members []group.MemberInfo) []string {
	words := make([]string, len(members))
	for i, m := range members {
		words[i] = m.Name
	}
	return words
}
