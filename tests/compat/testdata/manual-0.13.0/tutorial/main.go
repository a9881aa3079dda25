package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net/http"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/replica"
)

var addr = flag.String("http", "127.0.0.1:8081", "address of the service")

func main() {
	cfg := replica.Config{Node: kith.Config{Logger: slog.Default()}} // the node reads $PEERS_PATH
	flag.StringVar(&cfg.Node.Name, "name", "", "name of this replica")
	flag.BoolVar(&cfg.Node.Observer, "observer", false, "run without a disk and a vote")
	flag.Parse()

	if err := replica.Run(context.Background(), cfg, run); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, r *replica.Replica) error {
	node := r.Node()
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{customer}", func(w http.ResponseWriter, req *http.Request) {
		customer := req.PathValue("customer")
		number, err := take(req.Context(), node, customer)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		owner, _ := tickets(node).Owner(customer)
		fmt.Fprintf(w, "ticket %d from %s\n", number, owner.Node)
	})

	r.Go(func(ctx context.Context) error { return work(ctx, node) })
	r.Serve(&http.Server{Addr: *addr, Handler: mux})
	return r.Wait() // until SIGTERM or a failure
}
