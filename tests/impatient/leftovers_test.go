package impatient

import (
	"fmt"
	"reflect"
	"regexp"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
)

// checkLeftovers waits until all that the calls have taken is free again. The sessions of the nodes
// and the clients continue, so that their end hides nothing.
func (s *site) checkLeftovers(goroutinesBefore map[string]int) {
	var left []string
	for deadline := time.Now().Add(2 * patience); time.Now().Before(deadline); time.Sleep(time.Second) {
		left = slices.Concat(s.leftSlots(), s.leftInRedis(), leftGoroutines(goroutinesBefore))
		for i := range s.replicas {
			r := s.replicas[i].Load()
			left = slices.Concat(left, r.leftHandlers(), r.leftBudgets())
			r.closeIdleConnections()
		}
		if len(left) == 0 {
			return
		}
	}

	for _, text := range left[:min(len(left), 30)] {
		s.t.Errorf("left behind: %s", s.ledger.explain(text))
	}
}

// leftSlots returns the sessions and slots that do not belong to the replicas' own work.
func (s *site) leftSlots() (left []string) {
	err := s.replicas[0].Load().Sys().View(func(m *state.Machine) {
		for session := range m.Sessions() {
			if session.Client != "" && !strings.HasPrefix(session.Client, lasting) {
				left = append(left, fmt.Sprintf("the session of %q", session.Client))
			}
			for queue, slot := range m.SessionSlots(session.ID) {
				if !strings.Contains(queue.Name, lasting) {
					left = append(left, fmt.Sprintf("the slot %q in %q", slot.Member, queue.Name))
				}
			}
		}
	})
	if err != nil {
		return []string{err.Error()}
	}
	return left
}

// leftHandlers returns the handlers that calls have registered, and those that still run.
func (r *replica) leftHandlers() (left []string) {
	for _, h := range r.MessageStats().Subjects {
		if idPattern.MatchString(h.Subject) || h.Running+h.Waiting > 0 && h.Subject != standingRequest {
			left = append(left, fmt.Sprintf("at %s, the handler %s with %d calls", r.Name(), h.Subject, h.Running+h.Waiting))
		}
	}
	return left
}

// standingRequest is the subject of a request that a node may keep open at each other node.
const standingRequest = "kith.handlers"

// standing is what those requests use of some budgets.
var standing = map[string]int64{
	"Node.messages.inbound":            voters * 20, // the body is a number
	"Node.messages.conns.pending.byID": voters,
	"Node.messages.conns.serving.byID": voters,
}

// budgets are the fields of a replica that count what calls in progress use. No API shows them before
// they are exhausted.
var budgets = []string{
	"Node.messages.grown",
	"Node.messages.inbound",
	"Node.messages.conns.pending.byID",
	"Node.messages.conns.serving.byID",
	"Node.messages.conns.streams.byID",
	"Node.messages.conns.httpStreams.byID",
	"Node.queues.pending",
	"api.bodies.Int64",
	"api.slotBodies.Int64",
	"api.waitingBodies.Int64",
	"api.served",
	"api.shares.used",
	"api.uploads.demand",
	"api.calls.local.hosts",
	"api.polls.local.hosts",
	"api.streams.local.hosts",
	"api.slotStreams.local.hosts",
	"api.waits.local.hosts",
	"toLeader.short",
	"toLeader.long",
	"toOwner.short",
	"toOwner.long",
	"client.reads.demand",
	"client.writes.demand",
	"client.agents.watches",
}

func (r *replica) leftBudgets() (left []string) {
	for _, path := range budgets {
		if n := sumOf(reflect.ValueOf(r), strings.Split(path, ".")); n < 0 || n > standing[path] {
			left = append(left, fmt.Sprintf("at %s, %d of %s", r.Name(), n, path))
		}
	}
	return left
}

// sumOf returns the number or length at a path of fields. It continues in each element of a slice and
// each key of a map on the way.
func sumOf(v reflect.Value, path []string) int64 {
	sum, next := readField(reflect.Indirect(v), path[0])
	if len(path) == 1 {
		return sum
	}

	sum = 0
	for _, v := range next {
		sum += sumOf(v, path[1:])
	}
	return sum
}

// readField returns the size and the elements of a field. It holds the mutex mu of the struct, if any.
func readField(parent reflect.Value, name string) (size int64, elements []reflect.Value) {
	pointerTo := func(v reflect.Value) any { return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Interface() }
	if field := parent.FieldByName("mu"); field.IsValid() {
		mu := pointerTo(field).(sync.Locker)
		mu.Lock()
		defer mu.Unlock()
	}

	v := parent.FieldByName(name)
	switch v.Kind() {
	case reflect.Invalid:
		panic(fmt.Sprintf("%v has no field %s: update the list of budgets", parent.Type(), name))
	case reflect.Int, reflect.Int64:
		return v.Int(), nil
	case reflect.Chan:
		return int64(v.Len()), nil
	case reflect.Map:
		return int64(v.Len()), v.MapKeys()
	case reflect.Slice:
		for _, element := range v.Seq2() {
			elements = append(elements, element)
		}
		return int64(v.Len()), elements
	}

	switch counter := pointerTo(v).(type) {
	case *atomic.Int32:
		return int64(counter.Load()), nil
	case *atomic.Int64:
		return counter.Load(), nil
	}
	return -1, []reflect.Value{v}
}

// onDemand matches the goroutines that nodes start when they first need them, and then keep: the
// workers of handlers, and those of a connection to another node.
var onDemand = regexp.MustCompile(`workerPool|closeWhenIdle|followHandlers|keepConnected|transport/zmtp\.`)

// leftGoroutines returns the functions that have more goroutines than before.
func leftGoroutines(before map[string]int) (left []string) {
	for function, n := range goroutines() {
		if n > before[function] && !onDemand.MatchString(function) {
			left = append(left, fmt.Sprintf("%d goroutines of %s, instead of %d", n, function, before[function]))
		}
	}
	return left
}

// idleGoroutines counts the goroutines at a moment when no shard moves.
func (s *site) idleGoroutines() (counts map[string]int) {
	s.cluster.Await("all shards run", func() bool {
		started, stopped := s.shardStarts.Load(), s.shardStops.Load()
		for i := range s.replicas {
			s.replicas[i].Load().closeIdleConnections()
		}
		time.Sleep(10 * aWhile) // goroutines that are ending would hide as many that are left

		counts = goroutines()
		return started-stopped == 2*shardCount && stopped == s.shardStops.Load()
	})
	return counts
}

var framePattern = regexp.MustCompile(`(?m)^(?:github.com/kith-go/kith|net/http)\S*\(`)

// goroutines counts the goroutines by their first function in kith or package http.
func goroutines() map[string]int {
	var dump strings.Builder
	pprof.Lookup("goroutine").WriteTo(&dump, 2)

	counts := make(map[string]int)
	for stack := range strings.SplitSeq(dump.String(), "\n\n") {
		if frames := framePattern.FindAllString(stack, -1); frames != nil {
			counts[strings.TrimSuffix(frames[len(frames)-1], "(")]++
		}
	}
	return counts
}
