// Command counter is a web service whose replicas are the whole cluster: there is no agent and no
// peers file. Any replica answers "POST /next" with the next number.
//
// kubernetes.yaml and compose.yaml run three replicas; see docs/kubernetes.md. Without flags and a
// key it is a cluster of one.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/kv"
)

const requestTimeout = 5 * time.Second

func main() {
	cfg := kith.Config{Key: os.Getenv("COUNTER_KEY")} // the node is named after its host
	flag.StringVar(&cfg.Join, "join", "", "`HOST:PORT` of the first replicas, with commas; the same on all")
	flag.IntVar(&cfg.Expect, "expect", 0, "number of replicas that form the cluster")
	flag.StringVar(&cfg.Advertise, "advertise", "", "stable host name of this replica")
	listen := flag.String("listen", "localhost:8080", "serve /next at this address")
	health := flag.String("health", "", "serve /livez, /readyz and /metrics at this address")
	linger := flag.Duration("linger", 0, "at a stop, serve this long after /readyz has begun to fail")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, cfg, *listen, *health, *linger); err != nil && ctx.Err() == nil {
		log.Fatal(err)
	} else if err != nil {
		log.Print("stopping: ", err)
	}
}

// run serves until ctx or the node ends. The state is below $STATE_DIRECTORY.
func run(ctx context.Context, cfg kith.Config, listen, health string, linger time.Duration) error {
	node, err := kith.Start(ctx, cfg) // the first start waits here for the other replicas
	if err != nil {
		return err
	}
	defer node.Close()

	// The port is open before /readyz can pass.
	listener, err := net.Listen("tcp", listen)
	if err != nil {
		return err
	}
	defer listener.Close()

	// This serves the probes, and lets the kith command in the container find the node.
	api, err := httpapi.Start(ctx, node, httpapi.Config{HealthAddr: health})
	if err != nil {
		return err
	}
	defer api.Close()

	server := &http.Server{Handler: newHandler(node), ReadTimeout: requestTimeout}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()

	select {
	case <-ctx.Done():
	case <-node.Context().Done():
		return context.Cause(node.Context())
	case err = <-failed:
	}

	// The load balancer must drop this replica before the port closes. One that checks /readyz needs
	// -linger for that; see docs/balancers.md. A Service of Kubernetes has done so during preStop.
	err = errors.Join(err, api.Drain())
	time.Sleep(linger)
	return errors.Join(err, server.Shutdown(context.Background()), node.Leave(context.Background()))
}

func newHandler(node *kith.Node) http.Handler {
	counters := kv.Typed[int](node.KV(), "counters/", nil)

	mux := http.NewServeMux()
	mux.HandleFunc("POST /next", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
		defer cancel()

		n, _, err := counters.Update(ctx, "next", func(n int) (int, error) { return n + 1, nil })
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, n)
	})
	return mux
}
