package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
)

func TestLimits(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		for _, node := range c.Nodes() {
			if err := node.Ready(t.Context()); err != nil {
				t.Fatal(err)
			}
		}

		l := limits{window: time.Minute, requests: 2, clients: 2}
		ask := func(node *kith.Node, from, want string) {
			t.Helper()
			w, r := httptest.NewRecorder(), &http.Request{RemoteAddr: from + ":1"}
			limit(node.KV(), l, http.HandlerFunc(hello)).ServeHTTP(w, r)
			if got := fmt.Sprint(w.Code, w.Header()["Retry-After"]); got != want {
				t.Errorf("%s at %s: status and Retry-After are %s, want %s", from, node.Name(), got, want)
			}
		}
		alpha, bravo := c.Node("alpha"), c.Node("bravo")

		ask(alpha, "[2001:db8::1]", "200 []")
		time.Sleep(10500 * time.Millisecond)
		ask(bravo, "[2001:db8::2]", "200 []")
		time.Sleep(5 * time.Second)
		ask(alpha, "[2001:db8::3]", "429 [45]")

		ask(alpha, "192.0.2.1", "200 []")
		ask(alpha, "192.0.2.2", "429 [45]") // a third client
		ask(bravo, "192.0.2.1", "200 []")
		if page, err := bravo.KV().List(t.Context(), "ratelimit/hits/"); len(page.Entries) != 2 {
			t.Errorf("the keys are %v, %v", page.Entries, err)
		}

		time.Sleep(45 * time.Second)
		ask(bravo, "[2001:db8::1]", "200 []")

		c.Partition([]string{"alpha"})
		ask(alpha, "192.0.2.2", "503 [3]")
		l.failOpen = true
		ask(alpha, "192.0.2.2", "200 []")
		ask(alpha, "192.0.2.1", "429 [9]")
	})
}
