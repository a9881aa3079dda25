// Command failover runs the master of a service on one replica at a time. If the master is
// killed with kill -9, the next replica takes over within milliseconds. If it is stopped with
// Ctrl-Z, the next one takes over when its session has expired.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"strings"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/replica"
)

func main() {
	var cfg replica.Config
	flag.StringVar(&cfg.Node.Name, "name", "", "name of this replica in peers.json; default: the only peer on this host")
	flag.Parse()

	if err := replica.Run(context.Background(), cfg, run); err != nil {
		log.Fatal(err)
	}
}

func run(_ context.Context, r *replica.Replica) error {
	db := r.Node().Group("db")
	r.Lead(db, 1, master)
	r.Accept(func(ctx context.Context, stop <-chan struct{}) error {
		printing, cancel := context.WithCancel(ctx)
		go func() { <-stop; cancel() }() // with Replica.Go, the replica would also print its own departure
		return printMembers(printing, db)
	})
	return r.Wait()
}

// printMembers prints the group after each change, until ctx ends.
func printMembers(ctx context.Context, db *group.Group) error {
	for view, err := range db.Watch(ctx) {
		if err != nil {
			return err
		}
		fmt.Println("db:", inOrder(view.Members))
	}
	return nil
}

// master runs on one replica at a time: ctx ends before another replica becomes the master.
// Writes to other systems should carry the token, as in examples/fenced-writer.
func master(ctx context.Context) error {
	member := group.MemberOf(ctx)
	fmt.Printf("%s is the master now, with token %d\n", member.Name(), member.Token())
	<-ctx.Done() // a real master works here
	fmt.Printf("%s is no longer the master: %v\n", member.Name(), context.Cause(ctx))
	return nil
}

// inOrder describes the order of members, of which the first is the master.
func inOrder(members []group.MemberInfo) string {
	words := make([]string, len(members))
	for i, m := range members {
		switch i {
		case 0:
			words[i] = fmt.Sprintf("%s is the master (token %d)", m.Name, m.Token)
		case 1:
			words[i] = m.Name + " is next"
		default:
			words[i] = "then " + m.Name
		}
	}
	if len(words) == 0 {
		return "no members"
	}
	return strings.Join(words, ", ")
}
