// Command timers keeps durable timers, spread over all replicas. Ask any replica:
//
//	curl -X PUT 'localhost:8080/invoice-17?after=30s'    # sets or moves a timer
//	curl -X DELETE localhost:8080/invoice-17             # cancels it
//
// The owner of a timer prints a line when the timer is due by the owner's wall clock. Once set, a
// timer fires even if replicas are killed, or if all replicas are stopped for a while. The timer
// fires again if its owner fails before it has recorded the firing, so the action must be safe to
// repeat. A timer that is canceled while it is due may still fire.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net/http"
	"time"

	"github.com/kith-go/kith/replica"
	"github.com/kith-go/kith/shard"
)

func main() {
	var cfg replica.Config
	flag.StringVar(&cfg.Node.Name, "name", "", "name of this replica in peers.json; default: the only peer on this host")
	addr := flag.String("http", "localhost:8080", "address of the service")
	flag.Parse()

	err := replica.Run(context.Background(), cfg, func(_ context.Context, r *replica.Replica) error {
		set := r.Node().Shards("timers", 64)
		r.Go(func(ctx context.Context) error { return set.Run(ctx, own) })
		r.Serve(&http.Server{Addr: *addr, Handler: newHandler(set)})
		return r.Wait()
	})
	if err != nil {
		log.Fatal(err)
	}
}

func newHandler(set *shard.Set) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("PUT /{id}", func(w http.ResponseWriter, r *http.Request) {
		after, err := time.ParseDuration(r.FormValue("after"))
		if err != nil {
			http.Error(w, "parameter after: "+err.Error(), http.StatusBadRequest)
			return
		}
		forward(w, r, set, event{Set: &timer{ID: r.PathValue("id"), Due: time.Now().Add(after)}})
	})
	mux.HandleFunc("DELETE /{id}", func(w http.ResponseWriter, r *http.Request) {
		forward(w, r, set, event{Cancel: r.PathValue("id")})
	})
	return mux
}

// forward sends an event to the owner of the request's timer, and replies with the owner's name.
func forward(w http.ResponseWriter, r *http.Request, set *shard.Set, e event) {
	id := r.PathValue("id")
	if _, err := shard.Do[struct{}](r.Context(), set, id, e); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}

	owner, _ := set.Owner(id) // no name if the shard has just moved
	fmt.Fprintln(w, owner.Node)
}

// timers is the state of a shard: when each of its timers is due.
type timers map[string]time.Time

type timer struct {
	ID  string
	Due time.Time
}

// event has one field for each kind of event, and exactly one field is set. A release that does not
// know a new kind then sees an unknown field, and rejects the event instead of ignoring it.
type event struct {
	Set    *timer `json:",omitzero"`
	Cancel string `json:",omitzero"`
	Fired  *timer `json:",omitzero"`
}

func (t *timers) apply(e event) struct{} {
	switch {
	case e.Set != nil:
		(*t)[e.Set.ID] = e.Set.Due
	case e.Cancel != "":
		delete(*t, e.Cancel)
	case e.Fired != nil && e.Fired.Due.Equal((*t)[e.Fired.ID]): // unless it was moved meanwhile
		delete(*t, e.Fired.ID)
	}
	return struct{}{}
}

// first returns the timer that is due first, nil if there is none.
func (t *timers) first() (first *timer) {
	for id, due := range *t {
		if first == nil || due.Before(first.Due) {
			first = &timer{ID: id, Due: due}
		}
	}
	return first
}

// own runs for each shard that this replica owns.
func own(ctx context.Context, s *shard.Shard) error {
	machine, err := shard.OpenMachine(ctx, s, (*timers).apply)
	if err == nil {
		err = machine.Serve(nil)
	}
	if err != nil {
		return err // another replica takes the shard
	}

	for {
		var next *timer
		machine.Read(func(t *timers) { next = t.first() })

		var due <-chan time.Time
		if next != nil {
			due = time.After(time.Until(next.Due))
		}

		select {
		case <-s.Draining():
			return nil
		case <-machine.Changed():
		case <-due:
			fmt.Printf("%s fires, %v late\n", next.ID, time.Since(next.Due).Round(time.Millisecond))
			if _, err := machine.Do(ctx, event{Fired: next}); err != nil {
				return err
			}
		}
	}
}
