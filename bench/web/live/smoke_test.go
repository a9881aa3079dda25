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
		os.Chdir("../..")
	}
	smoke.Main(m, main)
}

func TestSmoke(t *testing.T) {
	args, rivals := []string{"-quick", "-streams", "30"}, []string{` pubsub .* ratio .*`, ` centrifuge .* ratio .*`}
	if path, _ := redisserver.Find(); path == "" {
		t.Log("found no Redis 7.2 or later: measuring only kith")
		args, rivals = append(args, "-systems", "kith"), []string{""}
	}

	var figures []string
	for _, rival := range rivals {
		figures = append(figures,
			`live, one topic, 30 streams, CPU: kith \S+ µs`+rival,
			`live, one topic, 300 streams, p99: kith \S+ ms`+rival,
			`live, a topic each, 32 publishers, CPU: kith \S+ µs`+rival,
			`live, a topic each, 1 publisher, p50: kith \S+ ms`+rival,
			`live, lost: kith 0`+rival,
			`live, memory of an idle stream: kith \S+ KiB`+rival,
		)
	}
	smoke.Run(t, args, figures)
}
