package main

import (
	"fmt"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// The agents have the same ports, so each must listen on its own address only.
func TestBoundAgentsFormACluster(t *testing.T) {
	long.Test(t)
	t.Parallel()
	join := fmt.Sprintf("127.0.0.2:%d,127.0.0.3:%[1]d", ports.Reserve(t)+1000)
	agent := func(name, ip string) *program {
		return launch(t, t.TempDir(), "agent", "--name", name, "--bind", ip, "--join", join, "--expect", "2",
			"--insecure", "--http", "127.0.0.1:0", "--http-open", "--json")
	}
	alpha, bravo := agent("alpha", "127.0.0.2"), agent("bravo", "127.0.0.3")
	first, second := alpha.ready(t).HTTP, bravo.ready(t).HTTP

	wait.Until(t, "alpha writes", func() bool { return cli(t, "set", "colour", "green", "--api", first).code == exitOK })
	wait.Until(t, "bravo reads", func() bool { return cli(t, "get", "colour", "--api", second).code == exitOK })
}
