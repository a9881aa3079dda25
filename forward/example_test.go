package forward_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/shard"
)

// startExample stands for kith.Start on each replica.
func startExample() *kith.Node {
	node, err := kith.Start(context.Background(), kith.Config{Name: "alpha", Standalone: true, PeersPath: "none.json"})
	if err != nil {
		log.Fatal(err)
	}
	return node
}

// get stands for a client of any replica.
func get(server http.Handler, path string) {
	w := httptest.NewRecorder()
	server.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	fmt.Println(w.Code, w.Body)
}

// Every replica takes requests, and the leader runs them.
func ExampleLeader() {
	node := startExample()
	defer node.Leave(context.Background())

	router := http.NewServeMux()
	router.HandleFunc("GET /hello/{name}", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, node.Name(), " greets ", r.PathValue("name"))
	})

	leaders := node.Group("web")
	front := forward.Leader(node, leaders)
	go leaders.Lead(context.Background(), 1, func(ctx context.Context) error { // until Leave
		return front.Serve(ctx, router)
	})

	get(front, "/hello/ann")
	// Output: 200 alpha greets ann
}

// All requests for a room run on the owner of its shard.
func ExampleOwner() {
	node := startExample()
	defer node.Leave(context.Background())

	set := node.Shards("rooms", 4)
	rooms := forward.Owner(node, set, func(r *http.Request) string { return r.PathValue("room") })
	outer := http.NewServeMux()
	outer.Handle("/rooms/{room}", rooms)

	go set.Run(context.Background(), func(ctx context.Context, s *shard.Shard) error { // until Leave
		router := http.NewServeMux()
		router.HandleFunc("GET /rooms/{room}", func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, "in its shard: ", set.Of(r.PathValue("room")) == s.Index())
		})
		return rooms.Serve(ctx, router)
	})

	get(outer, "/rooms/lobby")
	// Output: 200 in its shard: true
}

// WebSockets and long polls end when a move begins. Other requests finish, also if they answer with events.
func ExampleEndless() {
	node := startExample()
	defer node.Leave(context.Background())

	leaders := node.Group("web")
	front := forward.Leader(node, leaders, forward.Endless(func(r *http.Request) bool {
		return r.Header.Get("Upgrade") != "" || strings.HasPrefix(r.URL.Path, "/poll/")
	}))

	leading, stepDown := context.WithCancel(context.Background())
	defer stepDown()
	poll := func(w http.ResponseWriter, r *http.Request) {
		stepDown() // as in a deploy
		<-r.Context().Done()
		fmt.Fprint(w, "no news; ", context.Cause(r.Context()))
	}
	go leaders.Lead(leading, 1, func(ctx context.Context) error { return front.Serve(ctx, http.HandlerFunc(poll)) })

	get(front, "/poll/orders")
	// Output: 200 no news; kith: the leader or owner is changing
}
