// Package drainer decides whether a node drains, and tells the cluster. It moves nothing itself:
// each kind of work follows the result, through package draining.
//
// While no node drains, a Drainer writes nothing, and wakes only to call the program's checks.
package drainer

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/draining"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtype"
)

const (
	// A draining node looks at its work every workPoll. Two rounds are at least minPause apart.
	workPoll, minPause = 250 * time.Millisecond, 10 * time.Millisecond
	// writeTimeout limits the writes of one round.
	writeTimeout = 5 * time.Second
	// answerTime is how long other nodes may take to publish the results of their checks.
	answerTime = time.Second
	// settleTime limits [Drainer.Settle]. It covers a first call of a check that hangs.
	settleTime = failsFor + 2*time.Second
	// maxWork limits the names of work in a report.
	maxWork = 8
)

// Config has the parts of a node that a Drainer uses.
type Config struct {
	Queues   *queue.Manager // of the node's own session
	Node     *draining.Node // gets the results
	Leaving  func() bool    // reports whether the node's stop has begun
	Timeline *timeline.Log
	Log      *slog.Logger
}

// Drainer follows the causes of one node's drain. Its methods are safe for concurrent use.
type Drainer struct {
	Config
	name        string
	wake, added chan struct{} // a verdict has changed; a check was added

	mu     sync.Mutex // guards checks
	checks []*check

	// Only Run uses these.
	status      kithtype.Drain  // without its Work
	others      map[string]bool // the nodes with a report, and whether they are avoided
	leavesSince time.Time       // zero unless status.Leaves()
	checksSince time.Time       // zero unless a check drains the node
	shared      bool            // most nodes fail those checks
}

// New returns a Drainer, which does nothing until Run is called.
func New(cfg Config) *Drainer {
	return &Drainer{Config: cfg, name: cfg.Queues.Name(), wake: make(chan struct{}, 1), added: make(chan struct{}, 1)}
}

// Run blocks until ctx ends.
func (d *Drainer) Run(ctx context.Context) {
	var checking sync.WaitGroup
	defer checking.Wait()
	checking.Go(func() { d.runChecks(ctx) })

	changed, cancel := d.Queues.Replica().Subscribe(draining.Prefix)
	defer cancel()

	for ok := true; ok; ok = wakeup.Sleep(ctx, minPause) {
		var again <-chan time.Time
		if busy := d.round(ctx); busy {
			again = time.After(workPoll)
		}

		select {
		case <-changed:
		case <-d.wake:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// Settle implements draining.Node.Settle.
func (d *Drainer) Settle(ctx context.Context) {
	for end := time.Now().Add(settleTime); !d.isSettled() && time.Now().Before(end) && wakeup.Sleep(ctx, minPause); {
	}
}

func (d *Drainer) isSettled() bool {
	checks := d.results()
	own, _ := d.Node.Status()

	settled := !checks.pending
	_ = d.Queues.Replica().View(func(m *state.Machine) { // without a state, there is nothing to compete for
		if _, asked := m.Get(draining.MaintenancePrefix + d.name); asked || own.Active() || len(checks.names) > 0 {
			settled = settled && own.Active() && !draining.IsFit(m, d.name)
		}
	})
	return settled || d.Leaving()
}

// facts are what a round reads in the state.
type facts struct {
	maintenance bool
	removal     kithtype.DrainCause // "" without one
	shared      bool                // see areShared
	compared    bool                // a check drains some node, which needs this node's results
	others      map[string]bool     // see Drainer.others
	written     bool                // one of this node's keys exists
}

// round decides, and publishes the result. It reports whether another round must follow soon.
func (d *Drainer) round(ctx context.Context) (busy bool) {
	checks := d.results()
	f := facts{maintenance: d.status.Has(kithtype.DrainMaintenance), removal: d.removal(), shared: d.shared, others: d.others}
	err := d.Queues.Replica().View(func(m *state.Machine) { f = d.read(m, checks) }) // without a state, the last facts stand

	d.adopt(d.decide(f, checks), f.others)
	if err != nil {
		return true
	}

	var votes []byte
	if len(checks.unfit) > 0 && (f.compared || len(checks.names) > 0) {
		votes, _ = json.Marshal(checks.unfit) // only text and flags
	}
	if d.Leaving() || !d.status.Active() && votes == nil && !f.written { // the keys end with the session
		return false
	}
	return d.publish(ctx, votes) != nil || d.status.Active()
}

// removal returns the cause for which the node is leaving, "" if it is not.
func (d *Drainer) removal() kithtype.DrainCause {
	if d.status.Leaves() {
		return d.status.Causes[0]
	}
	return ""
}

func (d *Drainer) read(m *state.Machine, checks checkResults) (f facts) {
	_, f.maintenance = m.Get(draining.MaintenancePrefix + d.name)
	f.removal = d.readRemoval(m)
	f.shared = len(checks.names) > 0 && areShared(m, d.name, checks.names)

	f.others = make(map[string]bool)
	for report := range draining.Reports(m) {
		f.others[report.Node] = !report.Shared
		f.compared = f.compared || report.Node != d.name && len(report.Checks) > 0
	}

	_, reported := f.others[d.name]
	_, voted := m.Get(draining.ChecksPrefix + d.name)
	f.written = reported || voted // the mark of the shards is deleted before the report
	return f
}

// readRemoval returns the cause of the node's removal, "" if there is none.
func (d *Drainer) readRemoval(m *state.Machine) kithtype.DrainCause {
	if item, announced := m.Get(draining.RemovalPrefix + d.name); announced {
		if kithtype.DrainCause(item.Value) == kithtype.DrainOmission {
			return kithtype.DrainOmission
		}
		return kithtype.DrainRemoval
	}

	// A removal that has begun outlasts its announcement if it has succeeded, and while a new leader
	// waits for it again.
	before := d.removal()
	if before == "" || !m.ListsPeer(d.name) {
		return before
	}
	isDue := func(l state.Leaver) bool { return l.Name == d.name && l.Hold == "" }
	if before == kithtype.DrainOmission && slices.ContainsFunc(m.ListPending().Leaving, isDue) {
		return before
	}
	return ""
}

// decide returns the node's drain, without its Work.
func (d *Drainer) decide(f facts, checks checkResults) (next kithtype.Drain) {
	var reasons []string
	add := func(cause kithtype.DrainCause, reason ...string) {
		next.Causes, reasons = append(next.Causes, cause), append(reasons, reason...)
	}

	switch f.removal {
	case kithtype.DrainRemoval:
		add(f.removal, "a command is removing it")
	case kithtype.DrainOmission:
		add(f.removal, "most peers lists omit it")
	}
	if f.maintenance {
		add(kithtype.DrainMaintenance, draining.MaintenanceReason)
	}

	// Until the other nodes have answered, a node keeps the work that it has, and a new one takes
	// none. A fault stays shared while the node recovers, because the others may recover sooner.
	switch {
	case len(checks.names) == 0:
		d.checksSince = time.Time{}
	case d.checksSince.IsZero():
		d.checksSince, d.shared = time.Now(), !checks.unproven
	case time.Since(d.checksSince) >= answerTime:
		d.shared = f.shared || d.shared && !checks.failing
	}
	if len(checks.names) > 0 {
		next.Checks, next.Shared = checks.names, d.shared && !next.Active()
		add(kithtype.DrainCheck, checks.reasons...)
	}

	if !next.Active() {
		return next
	}
	next.Node, next.Reason, next.Since = d.name, strings.Join(reasons, "; "), d.status.Since
	if next.Since.IsZero() {
		next.Since = time.Now().UTC()
	}
	return next
}

// adopt tells the node's work about a change.
func (d *Drainer) adopt(next kithtype.Drain, others map[string]bool) {
	before := d.status
	if reflect.DeepEqual(next, before) && maps.Equal(others, d.others) {
		return
	}

	if !next.Leaves() {
		d.leavesSince = time.Time{}
	} else if !before.Leaves() {
		d.leavesSince = time.Now()
	}
	d.status, d.others = next, others
	d.Node.Update(next, others)

	switch {
	case slices.Equal(next.Causes, before.Causes):
	case next.Active():
		level := slog.LevelInfo
		if next.Has(kithtype.DrainCheck) {
			level = slog.LevelWarn
		}
		d.Log.Log(context.Background(), level, "draining", "reason", next.Reason)
		d.Timeline.Add(timeline.Event{Kind: timeline.Node, Text: "it drains: " + next.Reason})
	default:
		d.Log.Info("no longer draining")
		d.Timeline.Add(timeline.Event{Kind: timeline.Node, Text: "it no longer drains"})
	}
}

// publish makes this node's keys agree with its status, and with the results of its checks in votes.
func (d *Drainer) publish(ctx context.Context, votes []byte) error {
	ctx, cancel := late.From(ctx).WithTimeout(ctx, writeTimeout, late.Commit)
	defer cancel()
	session, err := d.Queues.Session(ctx)
	if err != nil {
		return err
	}

	var work []string
	if d.status.Active() {
		work = d.Node.Remaining(d.status)
	}

	var writes []*statepb.Command
	err = d.Queues.Replica().View(func(m *state.Machine) {
		marks, shards := false, []string(nil)
		if d.status.Active() && !d.status.Shared {
			marks, shards = surveyShards(m, d.name)
		}

		writes = []*statepb.Command{
			markShards(m, state.DrainedPrefix+d.name, marks, session.ID),
			update(m, draining.ReportPrefix+d.name, d.report(append(work, shards...)), session.ID),
			update(m, draining.ChecksPrefix+d.name, votes, session.ID),
		}
	})

	for _, cmd := range writes {
		if cmd == nil || err != nil {
			continue
		}

		var result *statepb.Result
		if result, err = d.Queues.Replica().Propose(ctx, cmd); err == nil && result.GetCode() != statepb.Result_OK {
			err = fmt.Errorf("%v: %s", result.GetCode(), result.GetDetail())
		}
	}
	if err != nil {
		d.Log.Debug("cannot publish the node's drain", "error", err)
	}
	return err
}

// report returns the value of the node's report, nil if it does not drain.
func (d *Drainer) report(work []string) []byte {
	r := d.status
	if !r.Active() {
		return nil
	}

	slices.Sort(work)
	if r.Work = slices.Compact(work); len(r.Work) > maxWork {
		r.Work = append(r.Work[:maxWork-1], fmt.Sprintf("%d more", len(r.Work)-maxWork+1))
	}
	r.Removable = r.Leaves() && (len(r.Work) == 0 || time.Since(d.leavesSince) >= d.Node.Patience())

	value, _ := json.Marshal(r) // only text, flags and a time of the present
	return value
}

// update returns the command that gives a key of the session this value, or deletes the key if value
// is nil. It returns nil if nothing would change.
func update(m *state.Machine, key string, value []byte, session uint64) *statepb.Command {
	switch item, exists := m.Get(key); {
	case value == nil && exists:
		return state.DeleteMark(key)
	case value != nil && (item.Session != session || !bytes.Equal(item.Value, value)):
		return state.SetMark(key, value, session, 0)
	}
	return nil
}

// markShards is like update for the key of "kith shards drain". It leaves the marks of others alone:
// an operator's has no session, and a removal's has a TTL.
func markShards(m *state.Machine, key string, wanted bool, session uint64) *statepb.Command {
	item, exists := m.Get(key)
	switch own := item.Session != 0 && item.Expires == 0; {
	case wanted && (!exists || own && item.Session != session):
		return state.IfKeyAt(key, item.Revision, state.SetMark(key, nil, session, 0))
	case !wanted && own:
		return state.IfKeyAt(key, item.Revision, state.DeleteMark(key))
	}
	return nil
}
