package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// awaitReadyz waits until /readyz of an agent answers with status 200.
func (c *growingCluster) awaitReadyz(t *testing.T, name string) {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	wait.Until(t, name+" is ready", func() bool {
		resp, err := client.Get("http://" + c.api[name] + "/readyz")
		if err != nil {
			return false
		}
		resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	})
}

func (c *growingCluster) stop(t *testing.T, name string) {
	t.Helper()
	c.agents[name].signal(t, os.Interrupt)
	if code := c.agents[name].wait(t); code != exitOK {
		t.Fatalf("%s ended with %d: %s", name, code, c.agents[name].err)
	}
}

// Agents that retire are replaced one by one, each as soon as its successor is ready. One of them
// returns with its directory and its peers file, and is added again.
func TestRolloutWithRetire(t *testing.T) {
	long.Test(t)
	needSignals(t)
	c := startGrowing(t)
	workdir(t, "")
	c.kith(t, "alpha", "set", "owner", "shop").want(t, exitOK)

	dirs := make(map[string]string)
	start := func(name string) {
		if dirs[name] == "" {
			dirs[name] = t.TempDir()
		}
		ready := c.start(t, name, dirs[name], "--join", c.control, "--key-file", filepath.Join(filepath.Dir(c.peersFile), "key"),
			"--port", fmt.Sprint(ports.Reserve(t)), "--peers", "peers.json", "--write-peers", "--retire-on-stop", "--no-bootstrap")
		c.control = ready.Control
		c.awaitReadyz(t, name)
	}

	start("bravo")
	start("charlie")
	for _, step := range [][2]string{{"delta", "alpha"}, {"echo", "bravo"}, {"foxtrot", "charlie"}} {
		start(step[0])
		c.stop(t, step[1])
	}
	c.awaitVoters(t, "delta", "echo", "foxtrot")
	c.kith(t, "foxtrot", "get", "owner").want(t, exitOK, "shop")

	wait.Until(t, "the entries of the retired agents are gone", func() bool {
		list := read(t, filepath.Join(dirs["foxtrot"], "peers.json"))
		return strings.Contains(list, "alpha") && !strings.Contains(list, "bravo") && !strings.Contains(list, "charlie")
	})

	start("bravo")
	c.kith(t, "bravo", "get", "owner").want(t, exitOK, "shop")
}
