package main

import (
	"net/http"
	"testing"

	"github.com/kith-go/kith/examples/internal/replicas"
	"github.com/kith-go/kith/internal/testutil/ports"
)

func TestMain(m *testing.M) { replicas.Main(m, main) }

// TestFleet runs the program in both roles. The first observer starts before the voters.
func TestFleet(t *testing.T) {
	voters := []string{"alpha", "bravo", "charlie"}
	c := replicas.New(t, voters...)
	health := func() string { return ports.Addr(t) }

	probes := []string{health()}
	first := c.Run("first", "-join", c.Contacts(), "-health", probes[0])
	for _, name := range voters {
		probes = append(probes, health())
		c.Start(name, "-dir", t.TempDir(), "-health", probes[len(probes)-1])
	}
	first.AwaitLine("leading; replicas: 1")

	for _, addr := range probes {
		for _, path := range []string{"/livez", "/readyz"} {
			replicas.Await(t, addr+path+" succeeds", func() bool { return succeeds("http://" + addr + path) })
		}
	}

	second := c.Run("second", "-join", c.Contacts())
	first.AwaitLine("leading; replicas: 2")
	first.Kill()
	second.AwaitLine("leading; replicas: 1")
	second.Terminate()
}

func succeeds(url string) bool {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	reply, err := client.Get(url)
	if err != nil {
		return false
	}

	reply.Body.Close()
	return reply.StatusCode == http.StatusOK
}
