package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
)

// TestNext tests the handler. tests/kubernetes runs the whole program.
func TestNext(t *testing.T) {
	next := func(node *kith.Node) *httptest.ResponseRecorder {
		reply := httptest.NewRecorder()
		newHandler(node).ServeHTTP(reply, httptest.NewRequest(http.MethodPost, "/next", nil))
		return reply
	}

	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		for i, node := range c.Nodes() {
			if err := node.Ready(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := next(node).Body.String(); got != fmt.Sprintln(i+1) {
				t.Errorf("%s answers %q, want %d", node.Name(), got, i+1)
			}
		}

		c.Partition([]string{"alpha"})
		if reply := next(c.Node("alpha")); reply.Code != http.StatusServiceUnavailable {
			t.Errorf("without a majority, the answer is %d %s", reply.Code, reply.Body)
		}
	})
}
