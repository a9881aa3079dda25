package cluster_test

import (
	"context"
	"log"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/openstack/cluster"
)

// The node finds its peers: the servers with the metadata kith-cluster=shop.
func ExampleServers_Follow() {
	ctx := context.Background()
	client, err := openstack.Login(ctx, openstack.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	servers := cluster.Servers{Client: client, Cluster: "shop"}
	stop, err := servers.Follow(ctx, "/var/lib/shop/peers.json")
	if err != nil {
		log.Fatal(err)
	}
	defer stop()
	node, err := kith.Start(ctx, kith.Config{PeersPath: "/var/lib/shop/peers.json"})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Leave(ctx)
}

// A server without the metadata joins the cluster of those that have it.
func ExampleServers_Contacts() {
	ctx := context.Background()
	client, err := openstack.Login(ctx, openstack.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	contacts, err := cluster.Servers{Client: client, Cluster: "shop"}.Contacts(ctx)
	if err != nil {
		log.Fatal(err)
	}
	node, err := kith.Start(ctx, kith.Config{Join: contacts})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Leave(ctx)
}

// One replica serves at the address 203.0.113.7. If it dies, the address moves to another one.
func ExampleFloatingIP_Lead() {
	var (
		ctx    context.Context
		client *openstack.Client
		node   *kith.Node
		serve  func(context.Context) error
	)
	ip := cluster.FloatingIP{Client: client, Address: "203.0.113.7"}
	log.Print(ip.Lead(ctx, node, "web", serve))
}

// Every replica adds the same schedule. One of them makes the backup each night.
func ExampleBackups_Handler() {
	var (
		ctx    context.Context
		client *openstack.Client
		node   *kith.Node
	)
	backups := cluster.Backups{Client: client, Container: "backups", Cluster: "shop", Keep: 30}
	if err := node.Handle("backup", backups.Handler(node)); err != nil {
		log.Fatal(err)
	}
	schedule, err := cron.Add(ctx, node, "0 3 * * *", "backup", nil)
	if err != nil {
		log.Fatal(err)
	}
	defer schedule.Stop()
}
