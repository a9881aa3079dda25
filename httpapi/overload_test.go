package httpapi_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
)

// slowAgent is the API of a follower in virtual time. The links between the nodes carry 2 MB/s, and
// all clients are on the agent's machine.
type slowAgent struct {
	*testing.T
	cluster   *kithtest.Cluster
	url       string
	handler   *httpapi.Handler
	transport *http.Transport
}

func withSlowAgent(t *testing.T, test func(slowAgent)) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		a := slowAgent{T: t, cluster: c, handler: httpapi.New(c.Node("bravo"), httpapi.Options{Token: "t"})}
		a.check(c.Node("alpha").TransferLeader(t.Context(), "alpha"))
		ip := c.Addr("bravo")
		c.Network().SetDefault(memnet.Conditions{Delay: time.Millisecond, Bandwidth: 2_000_000})
		c.Network().SetPath(ip, ip, memnet.Conditions{})

		host, addr := c.Network().Host(ip), netip.AddrPortFrom(ip, 2033).String()
		ln, err := host.Listen(t.Context(), addr)
		a.check(err)
		dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return host.Dial(ctx, addr) }
		a.url, a.transport = "http://"+addr, &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 100}

		ctx, stop := context.WithCancel(t.Context())
		var serving sync.WaitGroup
		serving.Go(func() { httpapi.Serve(ctx, ln, a.handler) })
		defer serving.Wait()
		defer stop()
		defer a.transport.CloseIdleConnections()
		test(a)
	})
}

func (a slowAgent) check(err error) {
	a.Helper()
	if err != nil {
		a.Fatal(err)
	}
}

func (a slowAgent) client() *client.Client {
	c, err := client.New(a.url, "t", client.WithTransport(a.transport))
	a.check(err)
	return c
}

// flood writes values of size bytes with 64 callers that ignore Retry-After, until stop is called.
func (a slowAgent) flood(size int, timeout time.Duration) (written *atomic.Int64, stop func()) {
	ctx, cancel := context.WithCancel(a.Context())
	written, value := new(atomic.Int64), strings.Repeat("v", size)

	var callers sync.WaitGroup
	for i := range 64 {
		callers.Go(func() {
			for wakeup.Sleep(ctx, time.Duration(200+i)*time.Millisecond) {
				url := fmt.Sprintf("%s/data/bulk/%d?timeout=%v", a.url, i%4, timeout)
				r, _ := http.NewRequestWithContext(ctx, "PUT", url, strings.NewReader(value))
				r.Header = http.Header{"Authorization": {"Bearer t"}, "User-Agent": {"importer"}}
				resp, err := a.transport.RoundTrip(r)
				if err != nil {
					if ctx.Err() == nil {
						a.Errorf("a write got no reply: %v", err)
					}
					return
				}

				io.Copy(io.Discard, resp.Body)
				if resp.Body.Close(); resp.StatusCode == http.StatusOK {
					written.Add(1)
				}
			}
		})
	}
	return written, func() { cancel(); callers.Wait() }
}

func (a slowAgent) within(limit time.Duration, what string, call func() error) {
	a.Helper()
	began := time.Now()
	if err := call(); err != nil || time.Since(began) > limit {
		a.Errorf("%s took %v: %v", what, time.Since(began), err)
	}
	a.Log(what, "took", time.Since(began))
}

func (a slowAgent) set(size int) func() error {
	return func() error {
		_, err := a.client().Set(a.Context(), "other", make([]byte, size), client.WriteOptions{})
		return err
	}
}

// TestBulkClientSlowsOnlyItself: its writes wait for six seconds, and doctor names it.
func TestBulkClientSlowsOnlyItself(t *testing.T) {
	withSlowAgent(t, func(a slowAgent) {
		ctx := a.Context()
		session, err := a.client().Session(ctx, client.SessionOptions{})
		a.check(err)
		defer session.Close(ctx)

		_, stop := a.flood(200_000, 20*time.Second)
		defer stop()
		time.Sleep(7 * time.Second)

		a.within(2*time.Second, "a lock", func() error {
			held, err := session.Lock(ctx, "job", client.LockOptions{})
			a.check(err)
			return held.Release(ctx)
		})
		a.within(time.Second, "a small write", a.set(10))
		a.within(2*time.Second, "a large write", a.set(100_000))

		d, err := a.client().Diagnose(ctx)
		a.check(err)
		for _, want := range []string{"cluster is overloaded", "the network", `nodes "bravo"`, `clients "importer at`, `prefixes "bulk/"`} {
			if found := fmt.Sprint(d.Findings); !strings.Contains(found, want) {
				a.Errorf("doctor lacks %s: %s", want, found)
			}
		}

		for path, want := range map[string]string{"/metrics": `code="cluster-overloaded"`, "/readyz": "{", "/doctor": "token is required"} {
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "http://localhost"+path, nil)
			r.RemoteAddr = "127.0.0.1:1"
			a.handler.ServeHTTP(w, r)
			if text := w.Body.String(); !strings.Contains(text, want) || strings.Contains(text, "bulk/") || strings.Contains(text, "importer") {
				a.Errorf("without a token, %s gives %s", path, text)
			}
		}

		stop()
		time.Sleep(10 * time.Second)
		if d, err = a.client().Diagnose(ctx); err != nil || !d.Healthy {
			a.Errorf("afterwards: %v, %v", d.Findings, err)
		}
	})
}

// The gates of the client and the agent are full for more than half of the time that a write has.
func TestOutageIsNoOverload(t *testing.T) {
	for outage, want := range map[time.Duration]error{12 * time.Second: nil, 20 * time.Second: client.ErrNoQuorum} {
		withSlowAgent(t, func(a slowAgent) {
			ctx, cancel := context.WithTimeout(a.Context(), 20*time.Second)
			defer cancel()
			a.cluster.Network().SetDefault(memnet.Conditions{Delay: time.Millisecond})
			a.cluster.Partition([]string{"bravo"})

			var writers sync.WaitGroup
			for size, count := range map[int]int{10: 300, 1 << 20: 10} {
				api := a.client()
				for range count {
					writers.Go(func() {
						if _, err := api.Set(ctx, "k", make([]byte, size), client.WriteOptions{}); !errors.Is(err, want) {
							a.Errorf("%d bytes in an outage of %v: %v", size, outage, err)
						}
					})
				}
			}

			time.Sleep(outage)
			a.cluster.Heal()
			writers.Wait()
		})
	}
}

func TestRetriesKeepThroughput(t *testing.T) {
	withSlowAgent(t, func(a slowAgent) {
		var counts []int64
		for _, timeout := range []time.Duration{20 * time.Second, time.Second} {
			written, stop := a.flood(100_000, timeout)
			time.Sleep(3 * time.Second)
			written.Store(0)
			time.Sleep(6 * time.Second)
			counts = append(counts, written.Load())

			stop()
			time.Sleep(2 * time.Second)
			a.within(100*time.Millisecond, "a write after the load", a.set(10))
		}

		a.Log("patient and hasty writes:", counts)
		if counts[0] == 0 || counts[1] < counts[0]*8/10 {
			a.Error("the throughput has collapsed")
		}
	})
}
