// Command floating-ip is a service at a floating IP that moves to another replica when the one that serves dies.
//
// All replicas run in servers of one OpenStack project. The credentials come from the OS_* variables, and the other
// replicas from peers.json.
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
	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/openstack/cluster"
)

func main() {
	name := flag.String("name", "", "name of this replica in peers.json; default: the only peer on this host")
	address := flag.String("address", "", "the floating IP, which belongs to the project already")
	flag.Parse()

	if err := run(*name, *address); err != nil {
		log.Fatal(err) // only here, because it skips deferred calls
	}
}

// run competes for the address until a signal arrives or something fails.
func run(name, address string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	client, err := openstack.Login(ctx, openstack.Options{})
	if err != nil {
		return err
	}
	defer client.Close()
	node, err := kith.Start(ctx, kith.Config{Name: name})
	if err != nil {
		return err
	}
	defer node.Leave(context.Background())
	if err := node.Ready(ctx); ctx.Err() != nil {
		return nil
	} else if err != nil {
		return err
	}
	fmt.Printf("%s is ready\n", node.Name())

	ip := cluster.FloatingIP{Client: client, Address: address}
	failed := make(chan error, 1)
	go func() { // Leave ends Lead; the signal does not
		failed <- ip.Lead(context.Background(), node, "web", func(ctx context.Context) error {
			fmt.Printf("%s serves at %s\n", node.Name(), address)
			<-ctx.Done() // a real service works here
			fmt.Printf("%s has stopped\n", node.Name())
			return nil
		})
	}()
	select {
	case <-ctx.Done():
		return nil
	case err := <-failed:
		return err
	}
}
