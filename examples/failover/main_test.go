package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith/examples/internal/replicas"
	"github.com/kith-go/kith/internal/testutil/long"
)

func TestMain(m *testing.M) { replicas.Main(m, main) }

// TestFailover: when the master is killed or terminated, the next replica becomes the master. A
// replica that restarts is the last in the order.
func TestFailover(t *testing.T) {
	long.Test(t)
	c := replicas.Loopback(t)
	running := make(map[string]*replicas.Process)
	for _, name := range []string{"alpha", "bravo", "charlie"} {
		running[name] = c.Start(name)
	}
	order, token := awaitOrder(t, running, 3)
	first, second, third := order[0], order[1], order[2]
	expect := func(what string, want ...string) {
		t.Helper()
		order, later := awaitOrder(t, running, len(want))
		if !slices.Equal(order, want) || later < token {
			t.Errorf("%s: the order is %v with token %d, want %v and more than %d", what, order, later, want, token)
		}
		token = later
	}

	running[first].Kill()
	delete(running, first)
	before := token
	expect("the master is killed", second, third)
	if token == before {
		t.Errorf("the next master has the same token, %d", token)
	}
	running[first] = c.Start(first)
	expect("it has restarted", second, third, first)

	running[second].Terminate()
	running[second].AwaitLine(second + " is no longer the master")
	delete(running, second)
	expect("the master was terminated", third, first)
}

// awaitOrder waits until all running replicas print the same n members, and the first of them has
// become the master. It returns their names and the master's token, and fails the test if another
// replica became the master, too.
func awaitOrder(t *testing.T, running map[string]*replicas.Process, n int) (order []string, token uint64) {
	t.Helper()
	replicas.Await(t, fmt.Sprintf("all print the same %d members", n), func() bool {
		orders := make(map[string]bool)
		for _, p := range running {
			orders[lastOrder(p)] = true
		}
		if len(orders) != 1 {
			return false
		}
		line := slices.Collect(maps.Keys(orders))[0]
		order = order[:0]
		for i, words := range strings.Split(line, ", ") {
			if i == 0 {
				var name string
				if _, err := fmt.Sscanf(words, "db: %s is the master (token %d)", &name, &token); err != nil {
					return false
				}
				order = append(order, name)
				continue
			}
			order = append(order, strings.TrimSuffix(strings.TrimPrefix(words, "then "), " is next"))
		}
		master := running[order[0]]
		return len(order) == n && master != nil && master.HasPrinted(fmt.Sprintf("%s is the master now, with token %d", order[0], token))
	})
	for _, name := range order[1:] {
		if p := running[name]; p == nil || p.HasPrinted("is the master now") {
			t.Errorf("%s is the master but not the first of %v", name, order)
		}
	}
	return order, token
}

// lastOrder returns the last line that shows the order, or "".
func lastOrder(p *replicas.Process) string {
	for _, line := range slices.Backward(p.Lines()) {
		if strings.HasPrefix(line, "db: ") {
			return line
		}
	}
	return ""
}
