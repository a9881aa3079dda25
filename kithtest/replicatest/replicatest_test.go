package replicatest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/replicatest"
	"github.com/kith-go/kith/replica"
)

func quiet(opts kithtest.Options) kithtest.Options {
	opts.Logger = slog.New(slog.DiscardHandler)
	return opts
}

func TestProgramOnAllNodes(t *testing.T) {
	for name, with := range map[string]func(*testing.T, int, kithtest.Options, func(*testing.T, *kithtest.Cluster)){
		"virtual": kithtest.Virtual,
		"loopback": func(t *testing.T, n int, opts kithtest.Options, test func(*testing.T, *kithtest.Cluster)) {
			test(t, kithtest.Start(t, n, opts))
		},
	} {
		var running atomic.Int64
		program := func(_ context.Context, r *replica.Replica) error {
			running.Add(1)
			defer running.Add(-1)
			r.Serve(&http.Server{Addr: ":8080", Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				fmt.Fprint(w, r.Node().Name(), " ", r.Node().DrainTimeout())
			})})
			return r.Wait()
		}
		cfg := replica.Config{Node: kith.Config{Name: "production", Dir: "/var/lib/shop", DrainTimeout: 7 * time.Second}}

		t.Run(name, func(t *testing.T) {
			with(t, 3, quiet(replicatest.Options(t, cfg, program)), func(t *testing.T, c *kithtest.Cluster) {
				get := func(name string) string {
					reply, err := c.Client().Get("http://" + name + ":8080/")
					if err != nil {
						return err.Error()
					}
					defer reply.Body.Close()
					text, _ := io.ReadAll(reply.Body)
					return string(text)
				}

				for _, stop := range []func(string){c.Kill, c.Leave} {
					if alpha, bravo := get("alpha"), get("bravo"); alpha != "alpha 7s" || bravo != "bravo 7s" {
						t.Errorf("the replies are %q and %q", alpha, bravo)
					}
					stop("alpha")
					if got := get("alpha"); !strings.Contains(got, "alpha is not running") {
						t.Error(got)
					}
					c.Await("alpha's program ends", func() bool { return running.Load() == 2 })
					c.Restart("alpha")
				}
			})
		})
		if n := running.Load(); n != 0 {
			t.Errorf("%s: %d programs outlast the test", name, n)
		}
	}
}

// failures records why a test fails.
type failures struct {
	testing.TB
	texts chan string
}

func (f failures) Errorf(format string, args ...any) { f.texts <- fmt.Sprintf(format, args...) }

func (f failures) Fatalf(format string, args ...any) {
	f.Errorf(format, args...)
	runtime.Goexit()
}

func TestInvalidConfigFailsTest(t *testing.T) {
	for field, cfg := range map[string]replica.Config{
		"SessionTTL": {Node: kith.Config{SessionTTL: 5}},
		"Dir":        {Node: kith.Config{Observer: true, Dir: "/var/lib/shop"}},
		"HealthAddr": {API: httpapi.Config{HealthAddr: "2034"}},
	} {
		f := failures{t, make(chan string, 1)}
		go func() {
			replicatest.Options(f, cfg, nil)
			f.texts <- "no failure"
		}()
		if text := <-f.texts; !strings.Contains(text, field) {
			t.Errorf("%s: %s", field, text)
		}
	}
}

func TestFailingProgramFailsTest(t *testing.T) {
	f := failures{t, make(chan string, 1)}
	kithtest.Start(f, 1, quiet(replicatest.Options(t, replica.Config{}, func(context.Context, *replica.Replica) error {
		return errors.New("no database")
	})))
	if text := <-f.texts; !strings.Contains(text, "alpha") || !strings.Contains(text, "no database") {
		t.Error(text)
	}
}
