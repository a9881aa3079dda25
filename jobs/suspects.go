package jobs

import (
	"cmp"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/api/jobstore"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
)

const (
	// suspectPatience is how long a job waits for a spare node after its first crash.
	suspectPatience = 10 * time.Second
	// settleTime is how long a node may take to notice a crash that the Raft leader has acted on.
	settleTime = 100 * time.Millisecond
)

// risk says where suspects may run. A suspect is a job whose worker has crashed. Any node that runs
// one, of any queue, counts as about to crash.
type risk struct {
	revision uint64          // of jobstore.SuspectsKey; an assignment of a suspect depends on it
	voters   map[string]bool // whether each voter is up
	// hosts has the highest number of crashes among the suspects of each node or outside worker.
	hosts map[string]int
}

// assess returns the present risk, or nil if the node has no state.
func (q *queue) assess() *risk {
	r := &risk{voters: votersOf(q.node), hosts: make(map[string]int)}
	err := q.node.Sys().View(func(m *state.Machine) {
		marker, _ := m.Get(jobstore.SuspectsKey)
		r.revision = marker.Revision
		for keys := range jobstore.Queues(m) {
			for w := range keys.Workers(m) {
				for _, item := range keys.Runs(m, w.ID) {
					r.add(w.ID, w.Worker, jobstore.Decode[jobstore.Assignment](item.Value).Crashes)
				}
			}
		}
	})
	if err != nil {
		return nil
	}
	return r
}

// votersOf returns whether each voter is up. Only a voter is connected to all of them, so other nodes
// rely on gossip.
func votersOf(node Node) map[string]bool {
	members := node.Sys().Status().Members
	votes := slices.ContainsFunc(members, func(m kithtype.ConsensusMember) bool { return m.Voter && m.Name == node.Name() })

	voters := make(map[string]bool)
	for _, m := range members {
		if m.Voter {
			voters[m.Name] = m.Connected || m.Name == node.Name()
		}
	}
	if !votes {
		for _, m := range node.Members() {
			if _, ok := voters[m.Name]; ok {
				voters[m.Name] = m.Status == membership.StatusAlive
			}
		}
	}
	return voters
}

// add records that a worker runs a job with so many crashes.
func (r *risk) add(id string, w jobstore.Worker, crashes int) {
	if host := cmp.Or(w.Node, id); crashes > r.hosts[host] {
		r.hosts[host] = crashes
	}
}

// allows reports whether a worker may run a suspect now. A nil risk allows nothing.
func (r *risk) allows(w *member, job *waiter) bool {
	if r == nil {
		return false
	}
	if mutation.Bug(mutation.JobSuspectsRunAtOnce) {
		return true
	}
	if present := r.hosts[cmp.Or(w.Node, w.id)]; present > 0 && max(present, job.crashes) > 1 {
		return false
	}
	mustSpare := job.crashes > 1 && len(r.voters) >= 3
	return r.canSpare(w.Node) || !mustSpare && time.Since(job.since) >= suspectPatience
}

// canSpare reports whether the cluster keeps its majority if this node crashes, together with all
// nodes that run suspects.
func (r *risk) canSpare(node string) bool {
	if _, votes := r.voters[node]; !votes {
		return true
	}
	safe := 0
	for name, up := range r.voters {
		if up && name != node && r.hosts[name] == 0 {
			safe++
		}
	}
	return safe > len(r.voters)/2
}

// causeOfLoss returns the result of the runs of a worker that is gone. The state does not say why a
// session has ended, so only a voter can tell silence from a crash: it detects crashes itself (S12).
func (q *queue) causeOfLoss(w jobstore.Worker) error {
	if w.Stopping {
		return errReturned
	}
	if w.Node == "" {
		return errExpired
	}

	restarted := true
	_ = q.node.Sys().View(func(m *state.Machine) { restarted = m.Incarnation(w.Member) != w.Incarnation })
	_, votes := votersOf(q.node)[q.node.Name()]
	if restarted || !votes || q.node.Duties().HasCrashed(w.Node, w.Incarnation) {
		return errCrashed
	}
	return errExpired
}
