package forward_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// entries are the node with the duty, and one that forwards.
var entries = []string{"alpha", "charlie"}

func TestAnyNodeTakesRequests(t *testing.T) {
	forBothDuties(t, func(t *testing.T, s *site) {
		s.AddObserver("xray")
		s.AddObserver("yankee")
		s.listen("alpha", "xray", "yankee")

		var early sync.WaitGroup
		for _, name := range []string{"alpha", "xray", "yankee"} {
			early.Go(func() { s.expect(name, "/", "200 xray body") })
		}
		time.Sleep(time.Second)
		s.serve("xray", echo("xray"))
		early.Wait()
	})
}

func TestOrderlyMove(t *testing.T) {
	handler := func(w http.ResponseWriter, r *http.Request) {
		switch ctx := r.Context(); r.URL.Path {
		case "/short":
			time.Sleep(time.Second)
			fmt.Fprint(w, "finished ", ctx.Err())
		case "/events":
			beginEvents(w)
			<-ctx.Done()
			fmt.Fprint(w, context.Cause(ctx))
		case "/deaf":
			for beginEvents(w); http.NewResponseController(w).Flush() == nil; {
				time.Sleep(100 * time.Millisecond)
			}
		case "/socket":
			conn := upgrade(w, r)
			defer conn.Close()
			io.Copy(io.Discard, conn)
			fmt.Fprint(conn, "reads ended ", ctx.Err())
		case "/detached":
			conn := upgrade(w, r)
			time.AfterFunc(50*time.Millisecond, func() {
				defer conn.Close()
				io.WriteString(conn, "still open")
				io.Copy(io.Discard, conn)
			})
		}
	}

	for _, leaves := range []bool{true, false} {
		t.Run(fmt.Sprint("leaves=", leaves), func(t *testing.T) {
			forBothDuties(t, func(t *testing.T, s *site) {
				s.listen(entries...)
				stop := s.serve("alpha", handler)
				s.serve("bravo", echo("bravo"))
				if leaves {
					stop = func() { s.Leave("alpha") }
				}

				var wg sync.WaitGroup
				for _, name := range entries {
					wg.Go(func() { s.expect(name, "/short", "200 finished <nil>") })
					wg.Go(func() { s.expectGet(name, "/events", "200 "+forward.ErrMoved.Error()) })
					wg.Go(func() { s.expectGet(name, "/deaf", "200", "broken") })
					wg.Go(func() { s.expect(name, "/socket", "101 reads ended <nil>") })
					wg.Go(func() { s.expect(name, "/detached", "101 still open") })
				}
				time.Sleep(100 * time.Millisecond)
				s.wg.Go(stop)

				time.Sleep(500 * time.Millisecond)
				for _, name := range entries {
					wg.Go(func() { s.expect(name, "/", "200 bravo body") })
				}
				sim.TakesAtMost(t, 600*time.Millisecond, "the rest of the move", wg.Wait)
			})
		})
	}
}

// The events that answer a POST are a result, so a part of them must not end as the whole does.
func TestStreamedAnswerIsNotEndless(t *testing.T) {
	answer := func(w http.ResponseWriter, r *http.Request) {
		beginEvents(w)
		if r.URL.Path == "/slow" {
			<-r.Context().Done()
		} else if time.Sleep(time.Second); r.Context().Err() == nil {
			io.WriteString(w, "finished")
		}
	}

	for _, leaves := range entries {
		forBothDuties(t, func(t *testing.T, s *site) {
			s.listen(entries...)
			s.serve("alpha", answer)

			var wg sync.WaitGroup
			defer wg.Wait()
			for _, name := range []string{leaves, "charlie"} {
				wg.Go(func() { s.expect(name, "/", "200 finished") })
				wg.Go(func() { s.expect(name, "/slow", "200", "broken") })
			}
			time.Sleep(100 * time.Millisecond)
			s.Leave(leaves)
		})
	}
}

// TestInterruptedRequests: a request that ends with its duty never looks like a success.
func TestInterruptedRequests(t *testing.T) {
	faults := map[string]func(*site){
		"cut off":  func(s *site) { s.Partition([]string{"alpha"}) },
		"killed":   func(s *site) { s.Kill("alpha") },
		"too slow": func(s *site) { s.Leave("alpha") },
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			forBothDuties(t, func(t *testing.T, s *site) {
				var contexts sync.Map
				s.listen(entries...)
				s.serve("alpha", func(w http.ResponseWriter, r *http.Request) {
					contexts.Store(r.Context(), nil)
					switch r.URL.Path {
					case "/download":
						io.WriteString(w, "half")
						w.(http.Flusher).Flush()
					case "/socket":
						io.Copy(io.Discard, upgrade(w, r))
					}
					<-r.Context().Done()
				})
				s.serve("bravo", func(w http.ResponseWriter, r *http.Request) {
					for ctx := range contexts.Range {
						if ctx.(context.Context).Err() == nil && name != "killed" {
							t.Error("a request of the former holder has not ended")
						}
					}
					echo("bravo")(w, r)
				})

				var wg sync.WaitGroup
				defer wg.Wait()
				for _, name := range entries {
					wg.Go(func() { s.expect(name, "/silent", "504 unknown") })
					wg.Go(func() { s.expect(name, "/download", "200 half broken") })
					wg.Go(func() { s.expect(name, "/socket", "101") })
				}
				time.Sleep(time.Second)
				fault(s)
				s.expect("charlie", "/", "200 bravo body")
			})
		})
	}
}

func TestRequestOutlastsPausedHolder(t *testing.T) {
	forBothDuties(t, func(t *testing.T, s *site) {
		s.listen("charlie")
		s.serve("alpha", echo("alpha"))
		s.serve("bravo", echo("bravo"))
		s.expect("charlie", "/", "200 alpha body")

		s.Pause("alpha")
		s.expect("charlie", "/", "200 bravo body")
		s.Resume("alpha")
	})
}

func TestHangUpEndsContext(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		var ended atomic.Int64
		s.listen(entries...)
		s.serve("alpha", func(_ http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
			ended.Add(1)
		})

		for _, name := range entries {
			s.open(sim.WithTimeout(t, time.Second), name, "/")
		}
		if time.Sleep(100 * time.Millisecond); ended.Load() != 2 {
			t.Errorf("%d of 2 handlers have ended", ended.Load())
		}
	})
}

func TestMistakesOfHandlers(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.listen(entries...)
		s.serve("alpha", func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.Path {
			case "/loop":
				s.front(s.Node("alpha")).ServeHTTP(w, r)
			case "/status":
				w.WriteHeader(0)
			case "/late":
				beginEvents(w)
				fallthrough
			case "/panic":
				panic("on purpose")
			}
		})

		for _, name := range entries {
			s.expect(name, "/panic", "500 unknown")
			s.expect(name, "/status", "500 unknown")
			s.expect(name, "/late", "broken")
			s.expect(name, "/loop", "508 not-done")
			s.expect(name, "/", "200")
		}
	})
}

func TestRefusalsSayWhy(t *testing.T) {
	forBothDuties(t, func(t *testing.T, s *site) {
		s.options = []forward.Option{forward.MaxWait(3 * time.Second)}
		s.listen("charlie")
		sim.TakesAtMost(t, 3100*time.Millisecond, "MaxWait", func() { s.expect("charlie", "/", "503 not-done", "no leader or owner") })

		s.work("alpha", func(context.Context) error { <-s.ctx.Done(); return nil })
		sim.TakesAtMost(t, 1200*time.Millisecond, "a refusal", func() { s.expect("charlie", "/", "503 not-done", "alpha", "older version") })

		s.listen("alpha")
		for _, name := range entries {
			s.expect(name, "/", "503 not-done", "alpha", "has not called Serve")
		}
	})
}

func TestWrongCount(t *testing.T) {
	withSite(t, true, func(t *testing.T, s *site) {
		s.serve("alpha", echo("alpha"))
		for _, count := range []int{0, 2} {
			node, w := s.Node("charlie"), httptest.NewRecorder()
			front := forward.Owner(node, node.Shards("site", count), (*http.Request).UserAgent)
			sim.TakesAtMost(t, time.Second, "a refusal", func() { front.ServeHTTP(w, httptest.NewRequest("GET", "/", nil)) })
			if w.Code != http.StatusServiceUnavailable {
				t.Errorf("count %d: %d %s", count, w.Code, w.Body)
			}
		}
	})
}

func TestServeChecksArguments(t *testing.T) {
	forBothDuties(t, func(t *testing.T, s *site) {
		node, held := s.Node("alpha"), make(chan context.Context, 1)
		front := s.front(node)
		s.work("alpha", func(ctx context.Context) error { held <- ctx; return front.Serve(ctx, echo("alpha")) })

		ctx := <-held
		for what, err := range map[string]error{
			"nil":         front.Serve(ctx, nil),
			"twice":       front.Serve(ctx, echo("")),
			"no duty":     front.Serve(t.Context(), echo("")),
			"other group": forward.Leader(node, node.Group("other")).Serve(ctx, echo("")),
			"other set":   forward.Owner(node, node.Shards("other", 1), (*http.Request).UserAgent).Serve(ctx, echo("")),
		} {
			sim.CheckError(t, what, err, kith.NotDone, forward.ErrInvalid)
		}

		s.listen("charlie")
		s.expect("charlie", "/", "200 alpha")
	})
}

// TestSocketsHaveOwnBudget opens more of them than Limits.Streams allows.
func TestSocketsHaveOwnBudget(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		const limit = 1100
		s.options = []forward.Option{forward.MaxForwarded(limit)}
		s.listen("charlie")
		s.serve("alpha", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/socket" {
				conn := upgrade(w, r)
				defer conn.Close()
				conn.Read(make([]byte, 1))
			}
		})

		open := func() *http.Response { return sim.NoError(s.open(s.ctx, "charlie", "/socket", "Upgrade", "test")) }
		var last *http.Response
		for i := range limit {
			if last = open(); last.StatusCode != http.StatusSwitchingProtocols {
				t.Fatal(i, describe(last, nil))
			}
		}
		if got := describe(open(), nil); !strings.Contains(got, "MaxForwarded is 1100") {
			t.Error(got)
		}

		s.expect("charlie", "/", "200")
		sim.Must(t, s.Node("alpha").HandleStream("own", func(context.Context, *transport.Stream) error { return nil }))
		sim.NoError(s.Node("charlie").OpenStream(s.ctx, "alpha", "own")).Close()

		last.Body.Close()
		if time.Sleep(time.Second); open().StatusCode != http.StatusSwitchingProtocols {
			t.Error("a closed socket has not made room")
		}
	})
}

// endless is a body that counts the bytes read.
type endless struct{ read atomic.Int64 }

func (e *endless) Read(p []byte) (int, error) {
	e.read.Add(int64(len(p)))
	return len(p), nil
}

// stalledClient takes no byte of a reply until ctx ends.
type stalledClient struct {
	http.ResponseWriter
	ctx context.Context
}

func (c stalledClient) Write([]byte) (int, error) {
	<-c.ctx.Done()
	return 0, c.ctx.Err()
}

func TestSlowReadersBoundMemory(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		var up, down endless
		s.serve("alpha", func(w http.ResponseWriter, r *http.Request) {
			r.Body.Read(make([]byte, 1))
			io.Copy(w, &down)
		})

		var wg sync.WaitGroup
		defer wg.Wait()
		ctx, hangUp := context.WithCancel(t.Context())
		defer hangUp()
		front := s.front(s.Node("charlie"))
		wg.Go(func() {
			front.ServeHTTP(stalledClient{httptest.NewRecorder(), ctx}, httptest.NewRequestWithContext(ctx, "PUT", "/", &up))
		})

		time.Sleep(time.Second) // the bytes are counted while the client stalls, and not after it has left
		for _, n := range []int64{up.read.Load(), down.read.Load()} {
			if n == 0 || n > 128<<10 {
				t.Errorf("%d bytes wait for a reader", n)
			}
		}
	})
}

func TestPausedUploadDoesNotHoldMove(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.listen(entries...)
		stop := s.serve("alpha", func(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) })
		s.serve("bravo", echo("bravo"))

		var wg sync.WaitGroup
		defer wg.Wait()
		for _, name := range entries {
			wg.Go(func() {
				body, _ := io.Pipe()
				defer body.Close()
				if got := describe(s.client.Post("http://"+s.Addr(name).String(), "", body)); !strings.HasPrefix(got, "504") {
					t.Error(name, got)
				}
			})
		}

		time.Sleep(time.Second)
		stop()
		sim.TakesAtMost(t, kith.DefaultDrainTimeout+time.Second, "the move", func() { s.expect("charlie", "/", "200 bravo") })
	})
}

// TestLeaveFinishesRequests: neither the entry nor the leader's own work stops before them.
func TestLeaveFinishesRequests(t *testing.T) {
	for _, name := range entries {
		withSite(t, false, func(t *testing.T, s *site) {
			node := s.Node("alpha")
			s.listen("charlie")
			s.work("alpha", func(leading context.Context) error {
				return s.front(node).Serve(leading, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					time.Sleep(1900 * time.Millisecond)
					_, err := node.KV().Set(r.Context(), "key", nil, kv.IfHeld(group.MemberOf(r.Context())))
					fmt.Fprint(w, errors.Join(err, leading.Err()))
				}))
			})

			s.wg.Go(func() { time.Sleep(100 * time.Millisecond); s.Leave(name) })
			s.expect("charlie", "/", "200 <nil>")
		})
	}
}

func TestOnlyFirstLeaderServes(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.listen("bravo")
		s.serve("alpha", echo("alpha"))
		node := s.Node("bravo")
		s.wg.Go(func() {
			node.Group("site").Lead(s.ctx, 2, func(ctx context.Context) error { return s.front(node).Serve(ctx, echo("bravo")) })
		})

		time.Sleep(time.Second)
		s.expect("bravo", "/", "200 alpha")
		s.Leave("alpha")
		s.expect("bravo", "/", "200 bravo")
	})
}

func TestRequestsEndWithMember(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		node := s.Node("alpha")
		member := sim.NoError(node.Group("site").Join(s.ctx))
		s.wg.Go(func() {
			s.front(node).Serve(member.Context(), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				member.Leave(s.ctx)
				fmt.Fprint(w, r.Context().Err())
			}))
		})

		s.listen("charlie")
		s.expect("charlie", "/", "200 context canceled")
	})
}

func TestHandlerCallsDrainingShard(t *testing.T) {
	withSite(t, true, func(t *testing.T, s *site) {
		node := s.Node("alpha")
		set := node.Shards("site", 1)
		ctx, drain := context.WithCancel(s.ctx)
		defer drain()
		s.wg.Go(func() {
			set.Run(ctx, func(ctx context.Context, owned *shard.Shard) error {
				owned.Handle(func(_ context.Context, m transport.Message) (transport.Message, error) { return m, nil })
				return s.front(node).Serve(ctx, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					drain()
					time.Sleep(3 * time.Second)
					_, err := set.Call(r.Context(), "key", nil)
					fmt.Fprint(w, err)
				}))
			})
		})

		s.listen("charlie")
		s.expect("charlie", "/", "200 <nil>")
	})
}

// lateWriter calls before at the first use of the header, which is after the admission.
type lateWriter struct {
	http.ResponseWriter
	before func()
}

func (w lateWriter) Header() http.Header { w.before(); return w.ResponseWriter.Header() }

func TestDutyEndsAfterAdmission(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		node := s.Node("alpha")
		member := sim.NoError(node.Group("site").Join(s.ctx))
		s.wg.Go(func() {
			s.front(node).Serve(member.Context(), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
				t.Error("the request runs without the duty")
			}))
		})

		w, leave := httptest.NewRecorder(), sync.OnceFunc(func() { member.Leave(s.ctx) })
		sim.TakesAtMost(t, time.Second, "the refusal", func() {
			s.front(s.Node("charlie")).ServeHTTP(lateWriter{w, leave}, httptest.NewRequest("GET", "/", nil))
		})
		if got := describe(w.Result(), nil); !strings.HasPrefix(got, "503 not-done") {
			t.Error(got)
		}
	})
}
