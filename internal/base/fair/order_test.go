package fair

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// model is a server with a Queue, and its callers. Time passes in steps of a millisecond.
type model struct {
	workers int
	run     func() time.Duration
	aborts  bool // work ends when its caller leaves
	stalled bool
	limit   int // of the queue; 0 is none

	now     time.Time
	queue   Queue[int, *modelCall]
	running []*modelCall
	due     map[time.Time][]func()
}

type modelCall struct {
	item  Item[int, *modelCall]
	ends  time.Time
	ended bool
	then  func(ok bool)
}

type tally struct{ done, failed int }

func (t *tally) count(ok bool) {
	if ok {
		t.done++
	} else {
		t.failed++
	}
}

func newModel(workers int, run time.Duration, aborts bool) *model {
	return &model{
		workers: workers,
		run:     func() time.Duration { return run },
		aborts:  aborts,
		now:     time.Unix(0, 0),
		due:     make(map[time.Time][]func()),
	}
}

func (m *model) after(d time.Duration, fn func()) {
	at := m.now.Add(max(d.Round(time.Millisecond), time.Millisecond))
	m.due[at] = append(m.due[at], fn)
}

func (m *model) call(timeout time.Duration, then func(ok bool)) {
	if m.limit > 0 && m.queue.Len() == m.limit {
		then(false)
		return
	}

	c := &modelCall{then: then}
	c.item = Item[int, *modelCall]{Value: c, Size: 1, Arrived: m.now}
	m.queue.Push(&c.item)

	m.after(timeout, func() {
		if c.ended {
			return
		}
		if m.queue.GaveUp(&c.item, m.now); c.item.Waits() {
			m.queue.Remove(&c.item)
		}
		c.ended = true
		then(false)
	})
}

// pool starts callers that make one call after the other.
func (m *model) pool(callers int, timeout time.Duration) *tally {
	seen := new(tally)
	var call func()
	call = func() { m.call(timeout, func(ok bool) { seen.count(ok); m.after(0, call) }) }
	for i := range callers {
		m.after(timeout*time.Duration(i)/time.Duration(callers), call)
	}
	return seen
}

// arrivals starts calls at a rate per second, whatever becomes of them.
func (m *model) arrivals(rate float64, lasting time.Duration, timeout func() time.Duration) *tally {
	seen := new(tally)
	for at := time.Duration(0); at < lasting; at += time.Duration(float64(time.Second) / rate) {
		m.after(at, func() { m.call(timeout(), seen.count) })
	}
	return seen
}

func (m *model) pass(d time.Duration) {
	for range d / time.Millisecond {
		m.now = m.now.Add(time.Millisecond)
		for _, fn := range m.due[m.now] {
			fn()
		}
		delete(m.due, m.now)

		m.running = slices.DeleteFunc(m.running, func(c *modelCall) bool {
			finished := !m.stalled && !m.now.Before(c.ends)
			if finished && !c.ended {
				m.queue.Answered(&c.item, m.now)
				c.ended = true
				c.then(true)
			}
			return finished || c.ended && m.aborts
		})

		for len(m.running) < m.workers && m.queue.Len() > 0 {
			it := m.queue.Next(m.now)
			m.queue.Take(it, m.now)
			it.Value.ends = m.now.Add(m.run().Round(time.Millisecond))
			m.running = append(m.running, it.Value)
		}
	}
}

func (m *model) stall(d time.Duration) {
	m.stalled = true
	m.pass(d)
	m.stalled = false
}

func oneSecond() time.Duration { return time.Second }

// eachServer runs a test with servers that have a capacity of 100 calls per second.
func eachServer(t *testing.T, name string, test func(*testing.T, *model)) {
	for _, workers := range []int{1, 10, 30} {
		for _, aborts := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, %d workers, aborts %v", name, workers, aborts), func(t *testing.T) {
				test(t, newModel(workers, time.Duration(workers)*10*time.Millisecond, aborts))
			})
		}
	}
}

// In order, the calls of these pools take up to nine tenths of their time.
func TestPoolRecovers(t *testing.T) {
	for name, tt := range map[string]struct {
		fault  func(*model)
		within time.Duration
	}{
		"short stall": {func(m *model) { m.stall(1500 * time.Millisecond) }, 5 * time.Second},
		"long stall":  {func(m *model) { m.stall(10 * time.Second) }, 5 * time.Second},
		"overload":    {func(m *model) { m.arrivals(500, 5*time.Second, oneSecond); m.pass(6 * time.Second) }, trialEvery * time.Second},
	} {
		for _, callers := range []int{35, 60, 90} {
			eachServer(t, fmt.Sprint(name, ", ", callers, " callers"), func(t *testing.T, m *model) {
				seen := m.pool(callers, time.Second)
				m.pass(2 * time.Second)
				tt.fault(m)
				m.pass(tt.within)

				*seen = tally{}
				if m.pass(5 * time.Second); seen.failed > 0 {
					t.Errorf("%+v", *seen)
				}
			})
		}
	}
}

func TestHastyCallersCostOthersNothing(t *testing.T) {
	for _, hasty := range []time.Duration{100 * time.Millisecond, 600 * time.Millisecond, 1200 * time.Millisecond} {
		eachServer(t, hasty.String(), func(t *testing.T, m *model) {
			seen := m.pool(100, 2*time.Second)
			m.pool(50, hasty)
			if m.pass(10 * time.Second); seen.failed > 0 {
				t.Errorf("%+v", *seen)
			}

			m.stall(3 * time.Second)
			m.pass(5 * time.Second)
			*seen = tally{}
			if m.pass(10 * time.Second); seen.failed > 0 {
				t.Errorf("after a stall: %+v", *seen)
			}
		})
	}
}

// A full queue refuses most calls, and the others wait for about as long as their callers do.
func TestGoodputOfFullQueue(t *testing.T) {
	for _, limit := range []int{70, 85, 100, 130} {
		eachServer(t, fmt.Sprint("limit ", limit), func(t *testing.T, m *model) {
			chance, mean := rand.New(rand.NewPCG(1, 1)), m.run()
			m.limit, m.run = limit, func() time.Duration { return mean/2 + time.Duration(chance.Int64N(int64(mean))) }
			seen := m.arrivals(500, 15*time.Second, oneSecond)
			m.pass(3 * time.Second)

			*seen = tally{}
			m.pass(trialEvery * time.Second)
			if seen.done < 90*trialEvery {
				t.Errorf("%d calls per second succeed", seen.done/trialEvery)
			}
		})
	}
}

// A slight overload looks like a pool that could recover, so it pays for the trials.
func TestGoodputUnderOverload(t *testing.T) {
	for rate, want := range map[float64]int{120: 80, 200: 90, 500: 95} {
		for _, spread := range []float64{0, 0.3} {
			eachServer(t, fmt.Sprint(rate, " per second, spread ", spread), func(t *testing.T, m *model) {
				chance := rand.New(rand.NewPCG(1, 1))
				about := func(d time.Duration) func() time.Duration {
					return func() time.Duration { return time.Duration(float64(d) * (1 + spread*(2*chance.Float64()-1))) }
				}
				m.run = about(m.run())
				seen := m.arrivals(rate, 22*time.Second, about(time.Second))
				m.stall(2 * time.Second) // so the time of a call is unknown at first
				m.pass(8 * time.Second)

				*seen = tally{}
				patient := m.pool(1, 3*time.Second)
				if m.pass(trialEvery * time.Second); seen.done < want*trialEvery || patient.failed > 0 {
					t.Errorf("%d calls per second succeed; a patient caller: %+v", seen.done/trialEvery, *patient)
				}
			})
		}
	}
}
