// Command outbox stores orders, and tells another service about each one, even if replicas crash.
//
//	outbox -name alpha -addr :8080 -receiver http://127.0.0.1:9000/shipments
//	curl -X PUT -d tea localhost:8080/orders/17
//
// One transaction writes the order and its job, so neither exists without the other. Any replica
// delivers the job.
//
// A crash right after the delivery repeats it. So each request has an Idempotency-Key, and the
// receiver must ignore a key that it has seen. Orders can arrive in any order.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/replica"
)

func main() {
	var cfg replica.Config
	s := shop{client: &http.Client{Timeout: 10 * time.Second}}
	flag.StringVar(&cfg.Node.Name, "name", "", "name of this replica in peers.json; default: the only peer on this host")
	flag.StringVar(&s.addr, "addr", ":8080", "address for orders")
	flag.StringVar(&s.receiver, "receiver", "http://127.0.0.1:9000/shipments", "URL that gets each order")
	flag.Parse()

	if err := replica.Run(context.Background(), cfg, s.run); err != nil {
		log.Fatal(err)
	}
}

type order struct{ Item string }

type shop struct {
	addr, receiver string
	client         *http.Client

	store     *kv.Store
	orders    *kv.View[order]
	shipments *jobs.Queue[order]
}

// run has a copy of s, so that a test can run several replicas.
func (s shop) run(_ context.Context, r *replica.Replica) error {
	s.store = r.Node().KV()
	s.orders = kv.Typed[order](s.store, "orders/", nil)
	s.shipments = jobs.New[order](r.Node(), "shipments", jobs.Options{})

	mux := http.NewServeMux()
	mux.HandleFunc("PUT /orders/{id}", s.putOrder)
	r.Serve(&http.Server{Addr: s.addr, Handler: mux})
	r.Work(s.shipments.Worker(8, s.deliver))
	return r.Wait()
}

// putOrder stores an order and its job. A client can retry it: an ID that exists gets no second job.
func (s shop) putOrder(w http.ResponseWriter, req *http.Request) {
	item, err := io.ReadAll(http.MaxBytesReader(w, req.Body, 1024))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	ctx, cancel := context.WithTimeout(req.Context(), 10*time.Second)
	defer cancel()
	id, o := url.PathEscape(req.PathValue("id")), order{Item: string(item)}
	txn := kv.Txn().If(s.orders.IfAbsent(id)).Then(s.orders.OpSet(id, o))
	var result kv.TxnResult
	if _, err = s.shipments.AddTo(txn, o, jobs.ID(id)); err == nil {
		result, err = s.store.Commit(ctx, txn)
	}

	switch {
	case errors.Is(err, kv.ErrInvalid), errors.Is(err, kv.ErrTooLarge): // such as an item that is not text
		http.Error(w, err.Error(), http.StatusBadRequest)
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case result.Succeeded:
		w.WriteHeader(http.StatusCreated)
	default:
		http.Error(w, "the order exists", http.StatusConflict)
	}
}

// deliver is the job of an order. After an error it runs again, and holds up no other order.
func (s shop) deliver(ctx context.Context, job *jobs.Job[order]) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.receiver, strings.NewReader(job.Args.Item))
	if err != nil {
		return err
	}
	req.Header.Set("Idempotency-Key", "order-"+job.ID) // the same in every attempt, on every replica

	reply, err := s.client.Do(req)
	if err != nil {
		return err
	}
	defer reply.Body.Close()

	if reply.StatusCode/100 != 2 {
		return fmt.Errorf("the receiver answers %s", reply.Status)
	}
	return nil
}
