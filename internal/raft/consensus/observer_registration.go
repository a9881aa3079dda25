package consensus

import (
	"context"
	"slices"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// registration returns the batch that registers this observer, nil unless that is due.
func (o *observer) registration() []byte {
	if o.leaving.Load() {
		return nil
	}
	if _, due := o.proposals.RegistrationDue(o.tick); !due {
		return nil
	}

	r := &statepb.Registration{Member: o.id, Observer: o.self}
	// With Proposer set, the batch needs no entry of its own; see isRegistration.
	encoded, _ := (&statepb.Batch{Proposer: o.id, Registration: r}).MarshalVT()
	return encoded
}

// followRegistration updates the pending proposals with this observer's registration in the state.
// It is called after each change of the state.
func (o *observer) followRegistration(answers []state.Answer) {
	for _, a := range answers {
		if a.Registration != nil && a.Result.Code() != statepb.Result_OK && o.refusal != a.Result.Message().GetDetail() {
			o.refusal = a.Result.Message().GetDetail()
			o.log.Error("the cluster does not take this observer; it tries again", "reason", o.refusal)
		}
	}

	// After a removal, no command of the former registration can take effect. So commands without a
	// result can safely be sent again.
	o.proposals.Answer(slices.DeleteFunc(answers, func(a state.Answer) bool {
		return a.Result.Code() == statepb.Result_UNKNOWN_PROPOSER
	}))

	proposer := o.machine.ProposerOf(o.id)
	if proposer == o.proposals.Proposer() {
		return
	}
	if o.proposals.Proposer() != 0 && !o.leaving.Load() {
		o.log.Info("the cluster took this observer for gone; it registers again")
	}

	o.refusal = ""
	o.proposals.RetryRegistration()
	o.proposals.ReplaceRegistration(proposer, o.tick)
	if proposer == 0 && o.leaving.Load() { // the leader was faster than Unregister
		o.proposals.Close(outcome.ErrClosed)
	}
	o.cfg.Notifier.Notify([]state.Change{{Name: ObserversKey}})
}

// awaitReady implements role: it blocks until the cluster knows this observer.
func (o *observer) awaitReady(ctx context.Context) error {
	changed, cancel := o.cfg.Notifier.Subscribe(ObserversKey)
	defer cancel()

	for !o.proposals.IsRegistered() {
		select {
		case <-changed:
		case <-ctx.Done():
			return o.failed(o.timedOut(ctx), outcome.NotDone)
		case <-o.ctx.Done():
			return o.failed(context.Cause(o.ctx), outcome.NotDone)
		}
	}
	return nil
}

// unregister implements role.
func (o *observer) unregister(ctx context.Context) error {
	o.leaving.Store(true)
	if !o.proposals.IsRegistered() {
		return nil
	}
	return o.removeObservers(ctx, o.id)
}
