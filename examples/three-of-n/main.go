// Command three-of-n runs a worker on three of any number of replicas. Start five and kill one that
// works: one of the waiting replicas takes over.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/replica"
)

// workers is the number of replicas that work at a time.
const workers = 3

func main() {
	var cfg replica.Config
	flag.StringVar(&cfg.Node.Name, "name", "", "name of this replica in peers.json; default: the only peer on this host")
	flag.Parse()

	if err := replica.Run(context.Background(), cfg, run); err != nil {
		log.Fatal(err)
	}
}

func run(_ context.Context, r *replica.Replica) error {
	api := r.Node().Group("api")
	r.Lead(api, workers, work)
	r.Accept(func(ctx context.Context, stop <-chan struct{}) error {
		printing, cancel := context.WithCancel(ctx)
		go func() { <-stop; cancel() }() // with Replica.Go, the replica would also print its own departure
		return printMembers(printing, api)
	})
	return r.Wait()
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
