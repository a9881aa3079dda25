// Command fleet is one program in two roles. With -name it is a voter: it has a disk, and is in the
// peers file. With -join it is an observer: it needs neither, so an autoscaler can start and kill
// any number of them. fleet.yaml runs it as observers on Kubernetes, with agents as the voters.
//
// The voters only keep the state. The observers are the service: they form a group, whose leader
// counts the replicas.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/httpapi"
)

func main() {
	var cfg kith.Config
	flag.StringVar(&cfg.Name, "name", "", "name of this voter in the peers file; an observer needs none")
	flag.StringVar(&cfg.Dir, "dir", "", "state directory of a voter")
	flag.Func("join", "run as an observer of the voters at this `HOST:PORT`; may be repeated", func(addr string) error {
		cfg.Join = strings.Trim(cfg.Join+","+addr, ",")
		return nil
	})
	health := flag.String("health", "", "serve /livez, /readyz and /metrics at this address")
	flag.Parse()
	cfg.Observer = cfg.Join != ""
	cfg.Zone = os.Getenv("KITH_ZONE")

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, cfg, *health); err != nil && ctx.Err() == nil {
		log.Fatal(err)
	} else if err != nil {
		log.Print("stopping: ", err)
	}
}

// run runs the node until ctx ends. $PEERS_PATH and $KITH_KEY_FILE name its files.
func run(ctx context.Context, cfg kith.Config, health string) error {
	node, err := kith.Start(ctx, cfg) // an observer waits here until the cluster exists
	if err != nil {
		return err
	}
	defer node.Close()

	// With the API, "kith status" and "kith doctor" work in every pod.
	api, err := httpapi.Start(ctx, node, httpapi.Config{HealthAddr: health})
	if err != nil {
		return err
	}
	defer api.Close()

	failed := make(chan error, 1)
	if cfg.Observer {
		fmt.Println(node.Name(), "is an observer")
		service := node.Group("service")
		go func() { // Leave ends Lead; the signal does not
			failed <- service.Lead(context.Background(), 1, func(ctx context.Context) error { return countReplicas(ctx, service) })
		}()
	} else {
		fmt.Println(node.Name(), "is a voter")
	}

	select {
	case <-ctx.Done():
	case <-node.Context().Done():
		return context.Cause(node.Context())
	case err = <-failed:
	}
	return errors.Join(err, api.Drain(), node.Leave(context.Background()))
}

// countReplicas runs on one observer at a time. If that one is killed, the next takes over.
func countReplicas(ctx context.Context, service *group.Group) error {
	for view, err := range service.Watch(ctx) {
		if err != nil {
			return err
		}
		fmt.Println("leading; replicas:", len(view.Members))
	}
	return nil
}
