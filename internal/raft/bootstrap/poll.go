package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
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

// snapshot returns a round with what this node knows before it asks others.
func (b *Bootstrapper) snapshot() round {
	view := b.view()

	b.mu.Lock()
	defer b.mu.Unlock()
	r := round{
		number:   b.rounds,
		now:      time.Now(),
		plan:     b.plan,
		view:     view,
		id:       b.id,
		excuse:   b.excuse(),
		joined:   b.cfg.Joined,
		evidence: b.evidence.clone(),
		reports:  make(map[string]report),
		errs:     make(map[string]error),
		known:    make(map[string]string),
		rivals:   make(map[string]string),
	}
	maps.Copy(r.rivals, b.rivals)
	for name, rep := range b.reports {
		r.known[name] = rep.Directory
	}
	return r
}

// newRound polls the nodes that matter for a decision. last is the previous round.
func (b *Bootstrapper) newRound(ctx context.Context, last round) round {
	r := b.snapshot()
	b.saveSeen(ctx, r.find().seen) // save what the dials prove now, because polling can take seconds

	var contacts []Contact
	if b.cfg.Store != nil { // a node in memory can join no cluster
		if b.cfg.Contacts != nil {
			contacts = r.contactsAndRivals(b.cfg.Contacts(ctx))
		}
		contacts = r.worthAsking(contacts, last)
	}

	b.mu.Lock()
	b.rounds++
	names := b.toPoll(r.number)
	b.mu.Unlock()
	for _, name := range names {
		contacts = append(contacts, r.listed(name))
	}

	b.poll(ctx, &r, contacts)
	return r
}

// contactsAndRivals adds the empty nodes to the possible rivals, and returns all nodes to ask.
func (r *round) contactsAndRivals(members []Contact, empty []Entry) []Contact {
	for _, e := range empty {
		r.rivals[e.Name] = e.Addr
	}
	maps.DeleteFunc(r.rivals, func(name, _ string) bool { return !r.hasRivals() || r.plan.requires(name) })

	for _, name := range slices.Sorted(maps.Keys(r.rivals)) {
		members = append(members, Contact{Name: name, Addr: r.rivals[name], Source: Named})
	}
	return members
}

// worthAsking returns the contacts and callers to ask, and the listed peers with the same names. Each
// node that does not answer delays the round, so some are asked only if the previous round has needed
// them.
func (r round) worthAsking(contacts []Contact, last round) []Contact {
	hadMember := slices.ContainsFunc(last.answers(), func(a Event) bool { return a.report.Record != nil })
	for _, d := range r.evidence.dials {
		if d.Kind != ObserverDialed || r.number > 0 && !hadMember && r.evidence.isRecent(d, r.now) {
			contacts = append(contacts, d.Contact)
		}
	}

	var all []Contact
	for _, c := range contacts {
		listed := r.plan.lists(c.Name)
		if listed && c.Source == Known && last.errs[c.Name] == nil && last.reach(c.Name).Source == Listed {
			continue
		}
		if listed {
			all = append(all, r.listed(c.Name))
		}
		if !slices.ContainsFunc(all, func(o Contact) bool { return o.Name == c.Name && o.Addr == c.Addr }) {
			all = append(all, c)
		}
	}
	return all
}

// conclude decides with the latest evidence, and keeps what the next round needs. It blocks on disk
// I/O, until ctx ends at the latest.
func (b *Bootstrapper) conclude(ctx context.Context, r *round) decision {
	b.mu.Lock()
	r.now, r.evidence = time.Now(), b.evidence.clone()
	r.id = b.id // this node may have given a promise in the meantime
	b.mu.Unlock()

	d := r.decide()
	f := d.finding
	if f.result == "" || r.id.isMember() {
		return d
	}

	b.mu.Lock()
	b.evidence.doubts, b.rivals = f.doubts, f.rivals
	if voter, ok := r.plan.soleVoter(); ok {
		b.voter = soleVoter{Asked: true, Directory: r.reports[voter].Directory, Addr: r.view.address(voter)}
	}
	if f.result == joinCluster || errors.Is(f.state.Err, ErrContradiction) {
		b.joining = f.state.ClusterID
	}
	b.mu.Unlock()

	b.saveSeen(ctx, f.seen)
	return d
}

// saveSeen sets Identity.Seen of a node that may join any cluster. State reports a failure.
func (b *Bootstrapper) saveSeen(ctx context.Context, clusterID string) {
	_, _ = b.update(ctx, func(id Identity, _ plan) (Identity, bool) {
		changed := id.Seen != clusterID
		id.Seen = clusterID
		return id, changed && id.mayJoin() && id.lost == nil
	})
}

// toPoll returns the names of the nodes to poll. These are all voters of the plan, or of the record
// that this node has promised, and some nodes that are known to be members. Without a promise, it adds
// a different learner in each round, since any peer may be a member. mu is held.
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

// poll adds the answers of other nodes to r.
func (b *Bootstrapper) poll(ctx context.Context, r *round, contacts []Contact) {
	requests := make(map[Contact]message, len(contacts))
	for _, c := range contacts {
		if c.Name != b.cfg.Name {
			requests[c] = b.request(hello, c.Name, "", nil)
		}
	}

	responses, errs := b.askAll(ctx, helloTimeout, requests)
	for c, err := range errs {
		r.add(Event{Kind: silent, Contact: c, err: err})
	}
	for c, m := range responses {
		r.add(Event{Kind: answered, Contact: c, report: m.From})
	}

	// A peer that runs elsewhere than the list says can help to form the cluster, if gossip knows it.
	for c, m := range responses {
		if c.Source == Known && r.errs[c.Name] != nil && m.From.Record == nil {
			r.add(Event{Kind: answered, Contact: r.listed(c.Name), report: m.From})
		}
	}
	for _, rep := range r.reports {
		b.keep(rep)
	}
}

// reach returns where a listed peer has answered in this round, else its address in the list.
func (r round) reach(name string) Contact {
	for _, e := range r.contacts {
		if e.Kind == answered && e.Source == Known && e.Name == name && e.report.Directory == r.reports[name].Directory {
			return e.Contact
		}
	}
	return r.listed(name)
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
		Formed: b.id.Formed, Provisional: b.id.Provisional, Volatile: b.cfg.Store == nil,
	}
	switch {
	case b.err != nil || b.id.lost != nil:
		rep.Failed = true
	case b.id.Superseded != "": // new nodes must join the older cluster
		rep.Record, rep.Failed, rep.Why = nil, true, knowsCluster
	case b.id.mayJoin():
		now := time.Now()
		if rep.Why = b.excuse(); rep.Why == alone {
			rep.Why = forbidden // to other nodes, both mean that this node knows of no cluster
		}
		if b.id.Seen != "" || b.evidence.expected(now) || b.contradicted() {
			rep.Why = knowsCluster
		}
		rep.Failed, rep.Listening = rep.Why != "", b.evidence.listening(now)
	}
	return rep
}

// contradicted reports whether the last round has found a contradiction. mu is held.
func (b *Bootstrapper) contradicted() bool { return errors.Is(b.state.Err, ErrContradiction) }

// fullReport describes this node in a response.
func (b *Bootstrapper) fullReport() report {
	rep, view := b.report(), b.view()
	if rep.Record != nil || view.Observes != "" {
		rep.View = &view
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if rep.Record != nil {
		rep.History = b.id.History
	} else if rep.Failed && b.contradicted() {
		rep.Doubt = b.state.Waiting[0].String()
	} else if voter, ok := b.plan.soleVoter(); ok && voter != b.cfg.Name && b.err == nil && b.id.free() {
		rep.Voter = new(b.voter)
	}
	if rep.Record == nil && !rep.Failed {
		rep.Rivals = b.reportRivals(view)
	}
	return rep
}

// excuse returns why the configuration forbids this node to form a cluster, "" if it does not. mu is
// held.
func (b *Bootstrapper) excuse() excuse {
	switch {
	case b.cfg.Join:
		return knowsCluster
	case b.cfg.NoBootstrap:
		return forbidden
	case b.cfg.NeverAlone && len(b.plan.Peers) == 1:
		return alone
	}
	return ""
}

func (b *Bootstrapper) request(k kind, to, directory string, rec *Record) message {
	return message{Version: protocolVersion, Kind: k, From: b.report(), To: to, ToDirectory: directory, Record: rec}
}

// askAll sends the requests in parallel and returns the responses, and an error for each peer without one.
func (b *Bootstrapper) askAll(ctx context.Context, timeout time.Duration, requests map[Contact]message) (map[Contact]message, map[Contact]error) {
	var wg sync.WaitGroup
	var mu sync.Mutex // guards both maps
	responses, errs := make(map[Contact]message), make(map[Contact]error)
	slots := make(chan struct{}, maxRequests)
	for to, request := range requests {
		slots <- struct{}{}
		wg.Go(func() {
			response, err := b.ask(ctx, timeout, to, request)
			<-slots
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs[to] = err
			} else {
				responses[to] = response
			}
		})
	}
	wg.Wait()
	return responses, errs
}

func (b *Bootstrapper) ask(ctx context.Context, timeout time.Duration, to Contact, request message) (message, error) {
	ctx, cancel := late.From(ctx).WithTimeout(ctx, timeout, late.Question+2*late.Commit)
	defer cancel()

	var body []byte
	var err error
	if to.Source == Listed {
		body, err = b.cfg.Ask(ctx, to.Name, request.encode())
	} else {
		body, err = b.cfg.AskContact(ctx, to, request.encode())
	}
	if err != nil {
		return message{}, err
	}
	response, err := decodeMessage(body)
	if err == nil && response.From.Name != to.Name {
		err = fmt.Errorf("%s answered instead", response.From.Name)
	}
	return response, err
}

// wake starts the next round now.
func (b *Bootstrapper) wake() { wakeup.Signal(b.news) }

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
