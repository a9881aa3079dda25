// Command floating-ip is a service at a floating IP that moves to another replica when the serving
// replica dies.
//
// All replicas run in servers of one OpenStack project. The credentials come from the OS_*
// variables, and the list of replicas comes from peers.json.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/openstack/cluster"
	"github.com/kith-go/kith/replica"
)

func main() {
	name := flag.String("name", "", "name of this replica in peers.json; default: the only peer on this host")
	address := flag.String("address", "", "the floating IP, which belongs to the project already")
	flag.Parse()

	if err := run(*name, *address); err != nil {
		log.Fatal(err) // only here, because log.Fatal skips deferred calls
	}
}

// run competes for the address until a signal arrives or something fails.
func run(name, address string) error {
	client, err := openstack.Login(context.Background(), openstack.Options{})
	if err != nil {
		return err
	}
	defer client.Close()
	ip := cluster.FloatingIP{Client: client, Address: address}

	cfg := replica.Config{Node: kith.Config{Name: name}}
	return replica.Run(context.Background(), cfg, func(ctx context.Context, r *replica.Replica) error {
		node := r.Node()
		if err := node.Ready(ctx); err != nil {
			return err
		}
		fmt.Printf("%s is ready\n", node.Name())

		r.Lead(node.Group("web"), 1, ip.Leader(node, func(ctx context.Context) error {
			fmt.Printf("%s serves at %s\n", node.Name(), address)
			<-ctx.Done() // a real service works here
			fmt.Printf("%s has stopped\n", node.Name())
			return nil
		}))
		return r.Wait()
	})
}
