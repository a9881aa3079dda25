package main

import (
	"os"
	"testing"

	"github.com/kith-go/kith/bench/harness/smoke"
	"github.com/kith-go/kith/bench/servers/redisserver"
)

func TestMain(m *testing.M) {
	// Tests run in the package's directory, and the benchmark looks for Redis from bench.
	if _, err := os.Stat("smoke_test.go"); err == nil {
		os.Chdir("..")
	}
	smoke.Main(m, main)
}

func TestSmoke(t *testing.T) {
	args := []string{"-quick"}
	figures := []string{
		`refused calls c=64: kith \d+/s follower \d+/s ratio \S+`,
		`allowed calls c=64: kith \d+/s follower \d+/s ratio \S+`,
		`requests that load a session c=64: kith \d+/s follower \d+/s ratio \S+`,
		`requests with IdleTimeout c=64: kith \d+/s follower \d+/s ratio \S+`,
		`requests with IdleTimeout and TouchAfter c=64: kith \d+/s follower \d+/s ratio \S+`,
		`memory of clients, fixed part: kith \S+ MiB`,
		`log entries per call in a flood of one client: kith 0\.\d+`,
		`log entries per call in a flood of new clients: kith 0\.\d+`,
		`memory of ten times the clients, growth: kith \S+`,
		`memory of ten times the sessions, growth: kith \S+`,
	}

	if path, _ := redisserver.Find(); path == "" {
		t.Log("found no Redis 7.2 or later: measuring only kith")
		args = append(args, "-systems", "kith")
	} else {
		figures = append(figures,
			`refused calls c=64: kith \d+/s redis-defaults \d+/s ratio \S+`,
			`allowed calls c=64: kith \d+/s redis \d+/s ratio \S+`,
			`requests that load a session c=64: kith \d+/s redis-defaults \d+/s ratio \S+`,
			`requests with IdleTimeout c=64: kith \d+/s redis \d+/s ratio \S+`,
			`requests with IdleTimeout and TouchAfter c=64: kith \d+/s redis-defaults \d+/s ratio \S+`,
			`memory of each further client: kith \d+ bytes redis-defaults \S+ bytes ratio \S+`,
			`memory of each further session: kith \d+ bytes redis-defaults \S+ bytes ratio \S+`,
		)
	}
	smoke.Run(t, args, figures)
}
