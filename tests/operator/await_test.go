package operator_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
)

const (
	tick = 100 * time.Millisecond
	// patience is how long the cluster has for anything that it promises. It covers the faults of
	// a procedure and an omission by the sync server that must last.
	patience = 4 * time.Minute
	// handover is how long an orderly stop may interrupt the service on a healthy network.
	handover = 4 * time.Second
)

// pass lets a short time pass, or less if done is closed. Faults happen and processes restart.
func (o *operator) pass(d time.Duration, done <-chan struct{}) {
	if len(o.events) > 0 {
		d = min(d, time.Until(o.events[0].at))
	}
	select {
	case <-time.After(d):
	case <-done:
	}

	if v := o.journal.firstViolation(); v != "" {
		o.t.Fatal(v)
	}
	o.runEvents()
	o.supervise()
}

// wait lets d pass.
func (o *operator) wait(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		o.pass(min(tick, time.Until(end)), nil)
	}
}

// hesitate lets the time between two commands pass: that of a script, or of a person.
func (o *operator) hesitate() {
	o.wait(o.dice.upTo(pick(o.dice, []time.Duration{10 * time.Millisecond, time.Second, 4 * time.Second})))
}

// call runs fn, which must not use o, while time passes.
func (o *operator) call(timeout time.Duration, fn func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	done := make(chan struct{})
	defer func() {
		cancel()
		<-done
	}()

	var err error
	go func() {
		defer close(done)
		err = fn(ctx)
	}()
	for !isClosed(done) {
		o.pass(tick, done)
	}
	return err
}

// ask calls fn with the node of m.
func (o *operator) ask(m *machine, fn func(context.Context, *kith.Node) error) error {
	node := m.node()
	if node == nil {
		return fmt.Errorf("%s does not run: %v", m, m.lastError)
	}
	if err := o.call(callTimeout, func(ctx context.Context) error { return fn(ctx, node) }); err != nil {
		return fmt.Errorf("%s: %w", m, err)
	}
	return nil
}

// try repeats attempt until it succeeds or the limit has passed, and returns its last result.
func (o *operator) try(limit time.Duration, attempt func() error) error {
	end := time.Now().Add(limit)
	for {
		err := attempt()
		if err == nil || time.Now().After(end) {
			return err
		}
		o.wait(2 * tick)
	}
}

// await fails the test unless attempt succeeds in time.
func (o *operator) await(what string, attempt func() error) {
	began := time.Now()
	err := o.try(patience, func() error {
		if time.Since(began) >= replayAfter {
			o.repairPlay()
		}
		return attempt()
	})
	if err != nil {
		o.t.Fatalf("unavailable: waited %v until %s: %v", patience, what, err)
	}
}

// awaitReady waits for /readyz on these machines.
func (o *operator) awaitReady(machines ...*machine) {
	for _, m := range machines {
		o.await(m.name+" is ready", func() error { return o.ask(m, readyz) })
	}
	o.journal.step("ready: %v", machines)
}

// serves returns nil if each of the machines answers a linearizable read.
func (o *operator) serves(machines ...*machine) error {
	read := func(ctx context.Context, node *kith.Node) error {
		_, err := node.KV().List(ctx, "", kv.Limit(1))
		return err
	}
	for _, m := range machines {
		if err := o.ask(m, read); err != nil {
			return err
		}
	}
	return nil
}

// expectService checks that the last step has not cost the quorum, unless there are faults.
func (o *operator) expectService(machines ...*machine) {
	if o.disturbed {
		return
	}
	if err := o.try(handover, func() error { return o.serves(machines...) }); err != nil {
		o.t.Fatalf("quorum lost: %v do not serve on a healthy network: %v", machines, err)
	}
}

// leader returns the machine that leads in the highest term, and its status, or nil.
func (o *operator) leader() (leader *machine, status *kith.ConsensusStatus) {
	for _, m := range o.machines {
		if node := m.node(); node != nil {
			if s := node.Status().Consensus; s.State == "leader" && (status == nil || s.Term > status.Term) {
				leader, status = m, s
			}
		}
	}
	return leader, status
}

var errNoLeader = errors.New("there is no leader")

// settle waits for the end of the faults, and then until the cluster is as the operator wants it.
func (o *operator) settle() {
	o.endFaults()

	settled := func() error {
		for _, m := range o.machines {
			if err := errors.Join(o.serves(m), o.ask(m, readyz)); err != nil {
				return err
			}
		}
		return errors.Join(o.checkList(), o.checkVoters())
	}
	o.await("the cluster has settled", func() error {
		if err := settled(); err != nil {
			return err
		}
		o.wait(5 * tick) // Status does not show a change of the voters that is still in progress
		if err := settled(); err != nil {
			return err
		}
		return o.compareReplicas(o.machines)
	})

	o.formed, o.commanded, o.played = true, nil, nil
	o.settleObservers()
	o.journal.step("settled: machines %v, voters %v, list %v", o.machines, o.voters, names(o.list))
}

// checkVoters returns nil if as many machines vote as should, and nothing else does. It sets o.voters.
func (o *operator) checkVoters() error {
	_, status := o.leader()
	if status == nil {
		return errNoLeader
	}

	o.voters = nil
	for _, m := range o.machines {
		node := m.node()
		if node == nil {
			return fmt.Errorf("%s does not run", m)
		}
		id := node.Status().Consensus.RaftID
		if slices.ContainsFunc(status.Members, func(s kith.ConsensusMember) bool { return s.RaftID == id && s.Voter }) {
			o.voters = append(o.voters, m)
		}
	}

	voters := 0
	for _, member := range status.Members {
		if member.Voter {
			voters++
		}
	}
	want := o.wantedVoters()
	if voters != want || len(o.voters) != want {
		return fmt.Errorf("%d machines should vote, but there are %d voters, of which %v run", want, voters, o.voters)
	}
	return o.checkSpread()
}

// compareReplicas fails the test if a machine lacks a receipt, or differs from another one. It
// returns an error if a machine does not answer.
func (o *operator) compareReplicas(machines []*machine) error {
	receipts := o.cluster.receiptsSoFar()

	type version struct {
		value    string
		revision kv.Revision
	}
	var first map[string]version
	var firstNewest kv.Revision

	for _, m := range machines {
		keys := make(map[string]version)
		var newest kv.Revision
		err := o.ask(m, func(ctx context.Context, node *kith.Node) error {
			for e, err := range node.KV().All(ctx, "") {
				if err != nil {
					return err
				}
				keys[e.Key], newest = version{string(e.Value), e.Revision}, max(newest, e.Revision)
			}
			o.cluster.served(node)
			return nil
		})
		if err != nil {
			return err
		}

		for _, key := range receipts {
			if _, ok := keys[key]; !ok {
				o.t.Fatalf("write lost: %s lacks %s", m, key)
			}
		}

		// Programs keep writing. What was not written since the first read must be as it was there.
		if first == nil {
			first, firstNewest = keys, newest
		}
		for _, key := range slices.Concat(slices.Collect(maps.Keys(first)), slices.Collect(maps.Keys(keys))) {
			if _, exists := keys[key]; !exists && strings.HasPrefix(key, "kith/") {
				return fmt.Errorf("%s has %s, and %s has not", machines[0], key, m) // kith deletes keys of its own
			}
			if keys[key] != first[key] && keys[key].revision <= firstNewest {
				o.t.Fatalf("replicas differ: %s is %v on %s and %v on %s", key, first[key], machines[0], keys[key], m)
			}
		}
	}
	return nil
}
