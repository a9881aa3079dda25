package service_test

import (
	"context"
	"fmt"
	"log"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/service"
)

// startAlone returns a cluster of one that ignores this machine's peers files. A program calls
// kith.Start with its own configuration.
func startAlone(ctx context.Context) *kith.Node {
	node, err := kith.Start(ctx, kith.Config{Standalone: true, PeersPath: "missing.json"})
	if err != nil {
		log.Fatal(err)
	}
	return node
}

// One program registers its address, and any node of the cluster finds it.
func Example() {
	ctx := context.Background()
	node := startAlone(ctx)
	defer node.Close()

	registration, err := node.Services().Register(ctx, "api", service.Config{
		Address: "10.0.0.7:8080",
		Labels:  map[string]string{"version": "2"},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer registration.Close()

	view, err := node.Services().Get(ctx, "api")
	if err != nil {
		log.Fatal(err)
	}
	for _, instance := range view.Instances {
		fmt.Println(instance.Address, "has version", instance.Labels["version"])
	}
	// Output: 10.0.0.7:8080 has version 2
}

// A watch yields the present instances, and then a view after each change.
func ExampleRegistry_Watch() {
	ctx := context.Background()
	node := startAlone(ctx)
	defer node.Close()

	registration, err := node.Services().Register(ctx, "api", service.Config{Address: "10.0.0.7:8080"})
	if err != nil {
		log.Fatal(err)
	}

	for view, err := range node.Services().Watch(ctx, "api") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(view.Addresses())
		if len(view.Instances) == 0 {
			break
		}
		registration.Close()
	}
	// Output:
	// [10.0.0.7:8080]
	// []
}

// An instance whose health check fails is withdrawn until the check passes.
func ExampleRegistry_Register_health() {
	ctx := context.Background()
	node := startAlone(ctx)
	defer node.Close()

	registration, err := node.Services().Register(ctx, "api", service.Config{
		Address: "10.0.0.7:8080",
		Health:  func(context.Context) error { return service.ErrMaintenance },
	})
	if err != nil {
		log.Fatal(err)
	}
	defer registration.Close()

	view, err := node.Services().Get(ctx, "api")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(len(view.Instances), "serving,", len(view.Withdrawn), "withdrawn")
	// Output: 0 serving, 1 withdrawn
}
