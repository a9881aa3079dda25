// Command fleet is one program in two roles. With -name it is a voter: it has a disk, and is in the
// peers file. With -join it is an observer: it needs neither, so an autoscaler can start and kill
// any number of them. fleet.yaml runs it as observers on Kubernetes, with agents as the voters.
//
// The voters only keep the state. The observers are the service: they form a group, whose leader
// counts the replicas.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/replica"
)

func main() {
	var cfg replica.Config
	flag.StringVar(&cfg.Node.Name, "name", "", "name of this voter in the peers file; an observer needs none")
	flag.StringVar(&cfg.Node.Dir, "dir", "", "state directory of a voter")
	flag.Func("join", "run as an observer of the voters at this `HOST:PORT`; may be repeated", func(addr string) error {
		cfg.Node.Join = strings.Trim(cfg.Node.Join+","+addr, ",")
		return nil
	})
	flag.StringVar(&cfg.API.HealthAddr, "health", "", "serve /livez, /readyz and /metrics at this address")
	flag.Parse()
	cfg.Node.Observer = cfg.Node.Join != ""
	cfg.Node.Zone = os.Getenv("KITH_ZONE")

	// $PEERS_PATH and $KITH_KEY_FILE name the node's files. An observer waits until the cluster exists.
	err := replica.Run(context.Background(), cfg, func(_ context.Context, r *replica.Replica) error {
		if !cfg.Node.Observer {
			fmt.Println(r.Node().Name(), "is a voter")
			return r.Wait()
		}

		fmt.Println(r.Node().Name(), "is an observer")
		service := r.Node().Group("service")
		r.Lead(service, 1, func(ctx context.Context) error { return countReplicas(ctx, service) })
		return r.Wait()
	})
	if err != nil {
		log.Fatal(err)
	}
}

// countReplicas runs on one observer at a time. If that observer is killed, the next one takes
// over.
func countReplicas(ctx context.Context, service *group.Group) error {
	for view, err := range service.Watch(ctx) {
		if err != nil {
			return err
		}
		fmt.Println("leading; replicas:", len(view.Members))
	}
	return nil
}
