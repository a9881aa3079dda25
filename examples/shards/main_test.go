package main

import (
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/kith-go/kith/examples/internal/replicas"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
)

func TestMain(m *testing.M) { replicas.Main(m, main) }

// TestCountsSurvive: every replica owns keys. When one is terminated or killed, no visit fails, is
// lost or counts twice.
func TestCountsSurvive(t *testing.T) {
	long.Test(t)
	c := replicas.New(t, "alpha", "bravo", "charlie")
	start := func(name string) (*replicas.Process, string) {
		addr := ports.Addr(t)
		return c.Start(name, "-http", addr), addr
	}
	_, addr := start("alpha")
	bravo, _ := start("bravo")
	charlie, _ := start("charlie")

	ask := func(key string) (count int, owner string, err error) {
		response, err := http.Post("http://"+addr+"/"+key, "", nil)
		if err != nil {
			return 0, "", err
		}
		defer response.Body.Close()

		body, _ := io.ReadAll(response.Body)
		if n, _ := fmt.Sscanf(string(body), "%d on %s", &count, &owner); n == 0 {
			return 0, "", fmt.Errorf("%s: %s", response.Status, body)
		}
		return count, owner, nil
	}
	replicas.Await(t, "alpha answers", func() bool { _, _, err := ask("first"); return err == nil })

	// round visits 30 keys, and returns the number of their owners.
	rounds := 0
	round := func() int {
		rounds++
		owners := make(map[string]bool)
		for i := range 30 {
			count, owner, err := ask(fmt.Sprint("key-", i))
			if err != nil || count != rounds {
				t.Fatalf("visit %d of key-%d: count %d on %s, error %v", rounds, i, count, owner, err)
			}
			owners[owner] = true
		}
		delete(owners, "") // of a shard that has just moved
		return len(owners)
	}

	replicas.Await(t, "three owners", func() bool { return round() == 3 })
	bravo.Terminate()
	replicas.Await(t, "two owners", func() bool { return round() == 2 })
	start("bravo")
	replicas.Await(t, "three owners again", func() bool { return round() == 3 })

	charlie.Kill()
	round()
}

// TestNoOtherRoutes: a dependency could add /debug/vars, with the command line, to http.DefaultServeMux.
func TestNoOtherRoutes(t *testing.T) {
	addr := ports.Addr(t)
	replicas.New(t, "alpha").Start("alpha", "-http", addr)

	var response *http.Response
	replicas.Await(t, "alpha answers", func() bool {
		var err error
		response, err = http.Get("http://" + addr + "/debug/vars")
		return err == nil
	})
	response.Body.Close()
	if response.StatusCode != http.StatusNotFound {
		t.Errorf("/debug/vars answers %s, want 404", response.Status)
	}
}
