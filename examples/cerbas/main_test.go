package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/kith-go/kith/examples/internal/replicas"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
)

func TestMain(m *testing.M) {
	replicas.Main(m, func() {
		// Replicas get no environment from the test, so the URL is their last argument.
		os.Setenv("KITH_REDIS_URL", os.Args[len(os.Args)-1])
		main()
	})
}

// startRedis starts a server and returns a client of it.
func startRedis(t *testing.T) *goredis.Client {
	t.Helper()
	need.Program(t, "redis-server", "redis-server")

	port := strconv.Itoa(int(ports.Reserve(t)))
	server := exec.Command("redis-server", "--port", port, "--bind", "127.0.0.1", "--save", "", "--dir", t.TempDir())
	process.Start(t, server)
	client := goredis.NewClient(&goredis.Options{Addr: "127.0.0.1:" + port, DB: 1, Protocol: 2})
	t.Cleanup(func() { client.Close() })

	replicas.Await(t, "redis-server answers", func() bool { return client.Ping(t.Context()).Err() == nil })
	return client
}

// call makes a request as the clients of Cerbas do, and returns the reply.
func call(t *testing.T, client *goredis.Client, function, args string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	number := client.Incr(ctx, "CERBAS-COUNTER").Val()
	sub := client.Subscribe(ctx, fmt.Sprintf("CERBAS-RESPONSE-1-%010d", number))
	defer sub.Close()
	client.Set(ctx, fmt.Sprintf("CERBAS-REQUEST-%010d", number), fmt.Sprintf(`{"func":%q,"args":%s}`, function, args), 0)
	client.RPush(ctx, "CERBAS-QUEUE", number)

	reply, err := sub.ReceiveMessage(ctx)
	if err != nil {
		t.Fatalf("%s: %v", function, err)
	}
	return reply.Payload
}

// TestFunctions calls each function. The last one ends the program.
func TestFunctions(t *testing.T) {
	long.Test(t)
	client := startRedis(t)
	p := replicas.New(t, "alpha").Start("alpha", "redis://"+client.Options().Addr)

	for _, tc := range []struct{ function, args, status, data string }{
		{"hello", `{}`, "ok", `"hello world!"`},
		{"asyncfunc", `{}`, "ok", `""`},
		{"withargs", `{"foo": false}`, "ok", `false`},
		{"withargs", `{"foo": null}`, "error", `"invalid arguments"`},
		{"echo", `{"message": "yes, sir"}`, "ok", `"yes, sir"`},
		{"witherror", `{}`, "error", `"unexpected error"`},
		{"sum", `{"a": 3, "b": 4}`, "ok", `7`},
		{"sum", `{"a": 3, "b": "4"}`, "error", `"bad arguments"`},
		{"proxiedhostport", `{"server": "tornado"}`, "ok", `8888`},
		{"slow", `{}`, "error", `"timeout"`},
		{"halt", `{}`, "error", `"invalid arguments"`},
		{"halt", `{"delay": 10}`, "ok", `""`},
	} {
		want := fmt.Sprintf(`{"status":%q,"data":%s}`, tc.status, tc.data)
		if got := call(t, client, tc.function, tc.args); got != want {
			t.Errorf("%s %s: got %s, want %s", tc.function, tc.args, got, want)
		}
	}

	replicas.Await(t, "the program ends", func() bool { return !p.Running() })
}
