package metrics_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/metrics"
)

// startAlone returns a cluster of one that ignores this machine's peers files.
func startAlone() *kith.Node {
	node, err := kith.Start(context.Background(), kith.Config{Standalone: true, PeersPath: "missing.json"})
	if err != nil {
		log.Fatal(err)
	}
	return node
}

// A program that serves a registry of its own adds the node to it.
func ExampleNew() {
	node := startAlone()
	defer node.Close()

	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.New(node))

	families, err := registry.Gather()
	if err != nil {
		log.Fatal(err)
	}
	for _, family := range families {
		if family.GetName() == "kith_observers" {
			fmt.Println("observers:", family.GetMetric()[0].GetGauge().GetValue())
		}
	}
	// Output: observers: 0
}

// One page has the metrics of the program and of its node.
func ExampleHandlerWith() {
	node := startAlone()
	defer node.Close()

	orders := prometheus.NewCounter(prometheus.CounterOpts{Name: "shop_orders_total", Help: "Orders received."})
	registry := prometheus.NewRegistry()
	registry.MustRegister(orders)
	orders.Inc()

	mux := http.NewServeMux()
	mux.Handle("GET /metrics", metrics.HandlerWith(node, registry))

	page := httptest.NewRecorder()
	mux.ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	for line := range strings.Lines(page.Body.String()) {
		if strings.HasPrefix(line, "kith_observers ") || strings.HasPrefix(line, "shop_") {
			fmt.Print(line)
		}
	}
	// Unordered output:
	// kith_observers 0
	// shop_orders_total 1
}
