package plan

import (
	"slices"

	"github.com/kith-go/kith/shard/internal/record"
)

// makePlan returns a plan that starts from the current state of the locks. The caller sets
// input.workers, input.verdict and input.spread. The argument before is the previous plan, or nil.
func makePlan(set string, c record.Content, input assigner, before *record.Plan) *record.Plan {
	workers := input.workers
	input.takers, input.tries = takers(set, workers), trials(before, workers)
	input.holders, input.current = locate(c, input, before)
	for i, w := range input.current.successors {
		if owner, _ := before.Of(i); w != none && workers[w].id == owner {
			input.moving = input.moving.With(i)
		}
	}
	next := input.run()

	p := &record.Plan{Revision: c.Revision, Time: c.Time, Owners: next.owners, Successors: next.successors}
	p.Ledger, p.Apart = input.verdict.Ledger, input.verdict.Apart()
	for i, w := range workers {
		entry := record.PlanWorker{ID: w.id, Node: w.node, Standing: w.standing, Run: w.run, Suspected: before.Worker(w.id).Suspected}
		if input.tries[i] != none {
			entry.Trial, entry.Tries = w.trial, input.tries[i]
		}
		p.Workers = append(p.Workers, entry)
	}

	if slices.Contains(p.Owners, none) {
		p.Workers = append(p.Workers, record.PlanWorker{})
	}
	for i, owner := range p.Owners {
		if owner == none {
			p.Owners[i] = len(workers)
		}

		was, _ := before.Of(i)
		if now, _ := p.Of(i); now != was {
			p.Moves++
			if now != 0 && p.Apart.Has(i) {
				p.Workers[owner].Suspected = record.Instant(c.Time)
			}
		}
	}

	p.Cause = describeChange(before, p)
	return p
}

// locate returns the values for assigner.holders and assigner.current.
func locate(c record.Content, a assigner, before *record.Plan) (holders []int, current assignment) {
	indexOf, takerIndexOf := make(map[uint64]int), make(map[uint64]int)
	for i, w := range a.workers {
		indexOf[w.id] = i
	}
	for _, i := range a.takers {
		takerIndexOf[a.workers[i].id] = i
	}

	holders, current = slices.Repeat([]int{none}, len(c.Locks)), unassigned(len(c.Locks))
	var ids []uint64
	for i, slots := range c.Locks {
		owner, successor := before.Of(i)

		// The first worker in the lock's queue has the shard, or is about to get it. Skip workers
		// on which the shard has failed: they may be in the queue only because they have not left
		// it yet.
		ids = ids[:0]
		for position, slot := range slots {
			if w, ok := indexOf[record.WorkerOf(slot)]; ok && !a.workers[w].failed.Has(i) {
				ids = append(ids, a.workers[w].id)
				// A failing worker does not keep a shard that has only just reached it.
				_, takes := takerIndexOf[record.WorkerOf(slot)]
				if position == 0 && (takes || a.workers[w].standing != record.Failing || len(slot.Data) > 0) {
					holders[i] = w
				}
			}
		}
		ids = append(ids, owner, successor)

		// A shard with errors in the ledger normally stays with its holder. But if the last plan
		// moves the shard to a good worker, do not cancel that move. The new plan could arrive
		// after the shard has moved, and then each plan would send the shard back to the worker
		// that it has just left.
		if w, ok := indexOf[owner]; ok && w != holders[i] && a.verdict.Ledger.Find(i) != nil {
			if planned := a.workers[w]; planned.standing == record.Good && !planned.failed.Has(i) {
				holders[i], ids = none, slices.Insert(ids, 0, owner)
			}
		}
		current.owners[i] = firstWorker(ids, takerIndexOf, none)

		// Prefer the planned owner as the successor, so that a move that has begun continues.
		ids = slices.Insert(ids, 0, owner)
		current.successors[i] = firstWorker(ids, takerIndexOf, current.owners[i])
	}
	return holders, current
}

// trials returns, for each worker, the shard that the worker is trying in order to show that it has
// recovered. The value is the constant none if the worker has no such trial. p may be nil.
func trials(p *record.Plan, workers []candidate) []int {
	tries := slices.Repeat([]int{none}, len(workers))
	for i, c := range workers {
		if w := p.Worker(c.id); c.trial > 0 && w.Trial == c.trial && w.Tries >= 0 && w.Tries < len(p.Owners) {
			tries[i] = w.Tries
		}
	}
	return tries
}

// firstWorker looks up the candidates in indexOf, and returns the first index that it finds. It
// skips the index given in the argument except. It returns the constant none if it finds no other.
func firstWorker(candidates []uint64, indexOf map[uint64]int, except int) int {
	for _, id := range candidates {
		if i, ok := indexOf[id]; ok && i != except {
			return i
		}
	}
	return none
}
