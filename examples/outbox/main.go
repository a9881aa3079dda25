// Command outbox stores orders, and tells another service about each one, even if replicas crash.
//
//	outbox -name alpha -addr :8080 -receiver http://127.0.0.1:9000/shipments
//	curl -X PUT -d tea localhost:8080/orders/17
//
// One transaction writes the order and its job, so neither exists without the other. The leader
// delivers each job, and then deletes it.
//
// A crash between those two steps repeats the delivery. So each request has an Idempotency-Key,
// and the receiver must ignore a key that it has seen. Jobs can arrive in any order.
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

	"github.com/kith-go/kith/group"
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

	store        *kv.Store
	orders, jobs *kv.View[order]
}

// run has a copy of s, so that a test can run several replicas.
func (s shop) run(_ context.Context, r *replica.Replica) error {
	s.store = r.Node().KV()
	s.orders = kv.Typed[order](s.store, "orders/", nil)
	s.jobs = kv.Typed[order](s.store, "outbox/", nil)

	mux := http.NewServeMux()
	mux.HandleFunc("PUT /orders/{id}", s.putOrder)
	r.Serve(&http.Server{Addr: s.addr, Handler: mux})
	r.Lead(r.Node().Group("outbox"), 1, s.deliverAll)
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
	result, err := s.store.Commit(ctx, kv.Txn().
		If(s.orders.IfAbsent(id)).
		Then(s.orders.OpSet(id, o), s.jobs.OpSet(id, o)))

	switch {
	case errors.Is(err, kv.ErrInvalid): // such as an item that is not text
		http.Error(w, err.Error(), http.StatusBadRequest)
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case result.Succeeded:
		w.WriteHeader(http.StatusCreated)
	default:
		http.Error(w, "the order exists", http.StatusConflict)
	}
}

// deliverAll delivers the waiting jobs, and then each new job. After an error, Replica.Lead lets
// the next leader begin with the jobs that are left. So a job that keeps failing holds up the
// others, and "kith status" shows its error.
func (s shop) deliverAll(ctx context.Context) error {
	leading := kv.IfHeld(group.MemberOf(ctx))
	for job, err := range s.jobs.Watch(ctx, 0) {
		if err != nil {
			return err
		}
		if job.Kind != kv.Written {
			continue
		}

		if err := s.deliver(ctx, job.Key, job.Value); err != nil {
			return fmt.Errorf("order %s: %w", job.Key, err)
		}
		if _, err := s.jobs.Delete(ctx, job.Key, leading); err != nil {
			return err
		}
	}
	return nil
}

func (s shop) deliver(ctx context.Context, id string, o order) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.receiver, strings.NewReader(o.Item))
	if err != nil {
		return err
	}
	req.Header.Set("Idempotency-Key", "order-"+id) // the same in every attempt, on every replica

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
