package bootstrap

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/wakeup"
)

const (
	helloTimeout   = 2 * time.Second
	promiseTimeout = 5 * time.Second
	admitTimeout   = 10 * time.Second
	// commitTimeout limits how long the first member waits until the others know that they are members too.
	commitTimeout = 500 * time.Millisecond
	// maxRequests limits the requests in flight.
	maxRequests = 32
)

// newRound polls the peers that matter for a decision.
func (b *Bootstrapper) newRound(ctx context.Context) round {
	var contacts []string
	if b.cfg.Contacts != nil && b.cfg.Store != nil { // a node in memory can join no cluster
		contacts = b.cfg.Contacts(ctx)
	}

	b.mu.Lock()
	r := round{number: b.rounds, plan: b.plan, excuse: b.excuse(), reports: make(map[string]report), errs: make(map[string]error), known: make(map[string]string)}
	for name, rep := range b.reports {
		r.known[name] = rep.Directory
	}
	r.listening = b.Listening()
	b.rounds++
	names := b.toPoll(r.number)
	b.mu.Unlock()
	b.poll(ctx, &r, append(names, contacts...))
	b.remember(ctx, r)
	r.id = b.Identity() // another node may have received a promise meanwhile
	return r
}

// toPoll returns all voters of the plan, or of the record that this node has promised; some nodes that are known to be
// members; and one learner, another one in each round, since any peer may be a member. mu is held.
func (b *Bootstrapper) toPoll(round int) []string {
	names := make(map[string]bool)
	if b.id.Promise != nil {
		for _, m := range b.id.Promise.Members {
			names[m.Name] = true
		}
	} else {
		for _, p := range b.plan.voters() {
			names[p.Name] = true
		}
		if learners := b.plan.learners(); len(learners) > 0 {
			names[learners[round%len(learners)].Name] = true
		}
	}
	members := 0
	for name, rep := range b.reports {
		if rep.Record != nil && members < 3 {
			names[name] = true
			members++
		}
	}
	delete(names, b.cfg.Name)
	return slices.Collect(maps.Keys(names))
}

// poll adds the reports of the named peers to r.
func (b *Bootstrapper) poll(ctx context.Context, r *round, names []string) {
	requests := make(map[string]message, len(names))
	for _, name := range names {
		requests[name] = b.request(hello, name, "", nil)
	}
	delete(requests, b.cfg.Name)
	responses, errs := b.askAll(ctx, helloTimeout, requests)
	for name, m := range responses {
		r.reports[name] = m.From
		b.keep(m.From)
	}
	maps.Copy(r.errs, errs)
}

// keep stores the report of a listed peer and returns whether it differs from the last one.
func (b *Bootstrapper) keep(rep report) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	old, known := b.reports[rep.Name]
	if !b.plan.lists(rep.Name) || known && old.same(rep) {
		return false
	}
	b.reports[rep.Name] = rep
	return true
}

// report describes this node.
func (b *Bootstrapper) report() report {
	b.mu.Lock()
	defer b.mu.Unlock()
	rep := report{
		Name: b.cfg.Name, Directory: b.id.Directory, Plan: b.plan, Promise: b.id.Promise, Record: b.id.Record,
		Formed: b.id.Formed, Volatile: b.cfg.Store == nil,
	}
	switch {
	case b.err != nil || b.id.lost != nil:
		rep.Failed = true
	case b.id.Superseded != "": // new nodes must join the older cluster
		rep.Record, rep.Failed, rep.Why = nil, true, knowsCluster
	case b.id.mayJoin():
		rep.Why = b.excuse()
		rep.Failed, rep.Listening = rep.Why != "", b.Listening()
	}
	return rep
}

// excuse returns why this node forms no cluster, "" if it may. mu is held.
func (b *Bootstrapper) excuse() excuse {
	switch {
	case b.cfg.Join || b.id.Seen != "":
		return knowsCluster
	case b.cfg.NoBootstrap:
		return forbidden
	}
	return ""
}

func (b *Bootstrapper) request(k kind, to, directory string, rec *Record) message {
	return message{Version: protocolVersion, Kind: k, From: b.report(), To: to, ToDirectory: directory, Record: rec}
}

// askAll sends the requests in parallel and returns the responses, and an error for each peer without one.
func (b *Bootstrapper) askAll(ctx context.Context, timeout time.Duration, requests map[string]message) (map[string]message, map[string]error) {
	var wg sync.WaitGroup
	var mu sync.Mutex // guards both maps
	responses, errs := make(map[string]message), make(map[string]error)
	slots := make(chan struct{}, maxRequests)
	for name, request := range requests {
		slots <- struct{}{}
		wg.Go(func() {
			response, err := b.ask(ctx, timeout, name, request)
			<-slots
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs[name] = err
			} else {
				responses[name] = response
			}
		})
	}
	wg.Wait()
	return responses, errs
}

func (b *Bootstrapper) ask(ctx context.Context, timeout time.Duration, name string, request message) (message, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	body, err := b.cfg.Ask(ctx, name, request.encode())
	if err != nil {
		return message{}, err
	}
	response, err := decodeMessage(body)
	if err == nil && response.From.Name != name {
		err = fmt.Errorf("%s answered instead", response.From.Name)
	}
	return response, err
}

// sleep waits before the next round. It returns true if news ended the wait.
func (b *Bootstrapper) sleep(ctx context.Context, pause time.Duration) bool {
	end := time.After(pause*3/4 + rand.N(pause/2))
	if !wakeup.Sleep(ctx, minGap) {
		return false
	}
	select {
	case <-b.news:
		return true
	case <-end:
	case <-ctx.Done():
	}
	return false
}
