// Command webapp is a notebook with accounts, rate limits and live updates, whose replicas need no
// Redis and no database. docs/web-services.md explains it.
//
// To try three replicas on this machine:
//
//	cd examples/webapp
//	go run . -local
//
// Open http://localhost:8080 and http://localhost:8081 side by side, sign up, and add a note.
//
// On three machines, it takes its peers from /etc/peers.json or $PEERS_SYNC_URL; see docs/deploy.md.
// Give all replicas the same $WEBAPP_KEY, from "openssl rand -hex 32", and the network of the load
// balancers:
//
//	webapp -balancers 10.0.1.0/24
//
// The balancer must serve HTTPS, because the cookie is marked Secure.
package main

import (
	"context"
	"encoding/hex"
	"errors"
	"flag"
	"log"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
)

// config has the settings of one replica.
type config struct {
	node      kith.Config
	addr      string         // of the application
	health    string         // of /readyz and /livez; "" without a load balancer
	balancers []netip.Prefix // their X-Forwarded-For is believed
	key       []byte         // encrypts sessions, accounts and notes
	plainHTTP bool           // browsers may send the cookie without TLS
}

func main() {
	cfg := config{node: kith.Config{Logger: slog.Default()}}
	local := flag.Bool("local", false, "run three replicas on this machine, with temporary data")
	flag.StringVar(&cfg.node.Name, "name", "", "name of this replica in peers.json; default: the only peer on this host")
	flag.StringVar(&cfg.addr, "http", ":8080", "address of the application")
	flag.StringVar(&cfg.health, "health", ":2034", "address of /readyz and /livez; empty without a load balancer")
	flag.Func("balancers", "`networks` of the load balancers, such as 10.0.1.0/24,10.0.2.7/32", func(list string) error {
		for text := range strings.SplitSeq(list, ",") {
			network, err := netip.ParsePrefix(text)
			if err != nil {
				return err
			}
			cfg.balancers = append(cfg.balancers, network)
		}
		return nil
	})
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	var err error
	if *local {
		err = runLocal(ctx, localReplicas)
	} else if cfg.key, err = readKey(); err == nil {
		err = run(ctx, cfg)
	}
	if err != nil {
		log.Fatal(err) // only here, because it skips deferred calls
	}
}

// readKey returns the key that all replicas share. A flag would show it to every user of the machine.
func readKey() ([]byte, error) {
	key, err := hex.DecodeString(os.Getenv("WEBAPP_KEY"))
	if err != nil || len(key) != 32 {
		return nil, errors.New(`set WEBAPP_KEY to the output of "openssl rand -hex 32" on all replicas, or try -local`)
	}
	return key, nil
}

// run serves as one replica until ctx ends or something fails.
func run(ctx context.Context, cfg config) error {
	node, err := kith.Start(ctx, cfg.node)
	if err != nil {
		return err
	}
	defer node.Close()

	app, err := newApp(node, cfg)
	if err != nil {
		return err
	}

	// The kith command, the status page and the health checks need this API.
	api, err := httpapi.Start(ctx, node, httpapi.Config{HealthAddr: cfg.health})
	if err != nil {
		return err
	}
	defer api.Close()

	server := &http.Server{
		Addr:         cfg.addr,
		Handler:      app.routes(),
		ReadTimeout:  10 * time.Second,
		WriteTimeout: 30 * time.Second,
		IdleTimeout:  10 * time.Minute, // the balancer closes idle connections first
	}
	server.RegisterOnShutdown(app.endStreams) // or Shutdown would wait for them
	defer server.Close()

	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case <-ctx.Done():
	case err := <-failed:
		return errors.Join(err, node.Leave(context.Background()))
	case <-node.Context().Done():
		return context.Cause(node.Context())
	}

	// Fail /readyz, and keep serving until the balancer has noticed.
	err = api.Drain()
	if cfg.health != "" {
		time.Sleep(8 * time.Second)
	}

	// Running requests need the node, so they finish before it leaves.
	draining, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := server.Shutdown(draining); err != nil {
		slog.Warn("cutting off slow requests", "error", err)
	}
	return errors.Join(err, node.Leave(context.Background()))
}
