package main

import (
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"

	"github.com/kith-go/kith/examples/internal/replicas"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
)

func TestMain(m *testing.M) { replicas.Main(m, main) }

// Each replica restarts while another one serves. They admit the limit, no more and no less.
func TestExactThroughDeploy(t *testing.T) {
	long.Test(t)
	const requests, perRestart = 700, 200
	c, names := replicas.Loopback(t), []string{"alpha", "bravo", "charlie"}

	addrs, running := make([]string, len(names)), make([]*replicas.Process, len(names))
	start := func(i int) {
		running[i] = c.Start(names[i], "-listen", addrs[i], "-window", "1h", "-requests", fmt.Sprint(requests))
	}
	awaitAll := func() {
		for _, addr := range addrs {
			replicas.Await(t, addr+" listens", func() bool {
				conn, err := net.Dial("tcp", addr)
				return err == nil && conn.Close() == nil
			})
		}
	}
	for i := range names {
		addrs[i] = fmt.Sprint("127.0.0.1:", ports.Reserve(t))
		start(i)
	}

	statuses := make(map[int]int)
	send := func(addr string, n int) {
		defer http.DefaultClient.CloseIdleConnections()
		for range n {
			reply, err := http.Head("http://" + addr)
			if err != nil {
				t.Error(err)
				return
			}
			reply.Body.Close()
			statuses[reply.StatusCode]++
		}
	}

	awaitAll()
	send(addrs[0], 1)
	for i := range names {
		var load sync.WaitGroup
		load.Go(func() { send(addrs[(i+1)%len(addrs)], perRestart) })
		running[i].Terminate()
		start(i)
		load.Wait()
		awaitAll()
	}
	send(addrs[0], perRestart)

	// A machine that stalls can cause a time-out, whose request may have been counted.
	served, unknown := statuses[http.StatusOK], statuses[http.StatusServiceUnavailable]
	if served > requests || served+unknown < requests || statuses[http.StatusTooManyRequests] == 0 {
		t.Errorf("the statuses are %v, with a limit of %d", statuses, requests)
	}
	t.Log(statuses)
}
