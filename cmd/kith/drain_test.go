package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
)

func TestDrainMovesTheCommandOfRun(t *testing.T) {
	long.Test(t)
	c, dir := startAgentCluster(t), t.TempDir()
	kith := func(args ...string) result { return cli(t, append(args, "--api", c.api["charlie"])...) }
	isActive := func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return err == nil
	}

	for _, name := range []string{"alpha", "bravo"} {
		c.kith(t, dir, []string{name}, "run", "db", "--name", name, "--start", "touch "+name, "--stop", "sleep 0.5; rm -f "+name)
		wait.Until(t, name+" has joined", func() bool { return strings.Contains(kith("members", "db").out, name) })
	}
	wait.Until(t, "alpha is active", func() bool { return isActive("alpha") })

	kith("drain", "nobody").want(t, exitFailed, "no node with this name")
	kith("drain", "alpha", "--wait").want(t, exitOK, "has handed over")
	if isActive("alpha") {
		t.Error("the wait has ended before the stop script")
	}
	wait.Until(t, "bravo is active", func() bool { return isActive("bravo") })

	kith("nodes").want(t, exitOK, "drains: an operator has drained it")
	kith("status").want(t, exitOK, "alpha: an operator has drained it", "kith undrain alpha")
	kith("drain", "bravo", "--wait").want(t, exitOK) // no fit member is left
	if !isActive("bravo") {
		t.Error("the last member has stopped")
	}

	kith("undrain", "alpha").want(t, exitOK, "no longer drained")
	wait.Until(t, "alpha is active again", func() bool { return isActive("alpha") })
}

// The member that leads has the addresses of two agents, and follows the first.
func TestRemovalShowsTheWorkThatItWaitsFor(t *testing.T) {
	long.Test(t)
	for _, edit := range [][]string{{"remove", "alpha"}, {"replace", "alpha", "delta", "--ip", "127.0.0.1", "--port", fmt.Sprint(ports.Reserve(t))}} {
		t.Run(edit[0], func(t *testing.T) {
			c, dir := startAgentCluster(t), t.TempDir()
			kith := func(args ...string) result { return cli(t, append(args, "--api", c.api["charlie"])...) }
			for _, name := range []string{"alpha", "bravo"} {
				c.kith(t, dir, []string{name, "charlie"}, "run", "db", "--ttl", "1m", "--name", name, "--start", "touch "+name, "--stop", "test ! -e "+name+" || sleep 4")
				wait.Until(t, name+" has joined", func() bool { return strings.Contains(kith("members", "db").out, name) })
			}
			wait.Until(t, "alpha is active", func() bool { _, err := os.Stat(filepath.Join(dir, "alpha")); return err == nil })

			kith(append([]string{"peers"}, edit...)...).want(t, exitOK, `alpha: waiting for the leader of group "db"`)
		})
	}
}
