package faults_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/tests/check"
	"github.com/kith-go/kith/tests/sim"
)

// firstHTTPClient is the ID of the first HTTP client in histories. It is on no node.
const firstHTTPClient = 1500

// httpHolder is a program that holds a lock over HTTP, and writes with its fence.
type httpHolder struct {
	h      *check.Recorder
	id     int
	api    *client.Client
	chance *rand.Rand
	wrote  int
}

// httpLock is the lock of all httpHolders. No client reads its queue, because a request that moves
// to another agent takes a new slot.
const httpLock = "http-lock"

// runHTTPHolders runs two holders until ctx ends.
func runHTTPHolders(ctx context.Context, h *check.Recorder, a sim.Agents, seed uint64, ttl time.Duration) {
	var wg sync.WaitGroup
	defer wg.Wait()

	for i := range 2 {
		id := firstHTTPClient + i
		holder := &httpHolder{h: h, id: id, api: a.Connect(i), chance: rand.New(rand.NewPCG(seed, uint64(id)))}
		wg.Go(func() {
			defer holder.api.Close()
			for ; ctx.Err() == nil; sim.Pause(ctx) {
				holder.useSession(ctx, ttl)
			}
		})
	}
}

// useSession opens a session, and holds the lock again and again until the session or ctx ends.
func (p *httpHolder) useSession(ctx context.Context, ttl time.Duration) {
	opening, cancel := context.WithTimeout(ctx, ttl)
	defer cancel()
	s, err := p.api.Session(opening, client.SessionOptions{TTL: ttl})
	if err != nil {
		return
	}
	defer s.Close(ctx)

	for s.Context().Err() == nil && wakeup.Sleep(ctx, p.randomTime(1000)) {
		p.holdOnce(ctx, s)
	}
}

func (p *httpHolder) holdOnce(ctx context.Context, s *client.Session) {
	hold := p.h.Acquire(p.id, httpLock, 1)
	held, err := s.Lock(ctx, httpLock, client.LockOptions{})
	if err != nil {
		hold.Cancel()
		return
	}

	defer context.AfterFunc(held.Context(), hold.End)()
	if granted(hold, held.Context(), held.Token()) {
		p.write(s, hold, held)
		wakeup.Sleep(held.Context(), p.randomTime(1500))
		p.write(s, hold, held) // perhaps after the end of the context
	}
	hold.End()

	releasing, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	if held.Release(releasing) == nil {
		hold.Released()
	}
	if wakeup.Sleep(ctx, p.randomTime(300)) {
		p.write(s, hold, held) // as a process that was paused does
	}
}

// write makes a fenced write, in every other case with the session's headers.
func (p *httpHolder) write(s *client.Session, hold *check.Acquisition, holder kv.Holder) {
	api := p.api
	if p.wrote++; p.wrote%2 == 0 {
		api = s.Client()
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()

	op := check.Op{Kind: check.Set, Key: "guarded/" + httpLock, Value: fmt.Sprintf("h%d-%d", p.id, p.wrote)}
	call := p.h.Call(p.id, op)
	hold.Guard(call)
	if revision, err := api.IfHeld(holder).Set(ctx, op.Key, []byte(op.Value), client.WriteOptions{}); err != nil {
		call.Return(check.Failed(err))
	} else {
		call.Return(check.Result{Outcome: outcome.Done, Revision: uint64(revision)})
	}
}

// randomTime returns up to so many milliseconds.
func (p *httpHolder) randomTime(milliseconds int) time.Duration {
	return time.Duration(1+p.chance.IntN(milliseconds)) * time.Millisecond
}
