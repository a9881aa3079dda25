package cron_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/transport"
)

func TestMain(m *testing.M) { leak.Main(m) }

// site is a cluster whose nodes all have the same jobs and handle the function "tick".
type site struct {
	*kithtest.Cluster
	t    *testing.T
	jobs func(n *kith.Node) (*cron.Schedule, error) // adds them
	take time.Duration                              // by each call

	schedules []*cron.Schedule

	mu sync.Mutex // guards counts
	counts
}

// counts are numbers of calls.
type counts struct {
	begun     map[string]int // by arguments and fire time
	ended     map[string]int // those that were not canceled
	active    int
	maxActive int
}

// counted returns a copy of the counts.
func (s *site) counted() counts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return counts{maps.Clone(s.begun), maps.Clone(s.ended), s.active, s.maxActive}
}

// virtual runs fn with a site of n nodes in virtual time.
func virtual(t *testing.T, n int, s *site, fn func()) {
	opts := kithtest.Options{Conditions: memnet.Conditions{Delay: time.Millisecond / 2}, Logger: slog.New(slog.DiscardHandler)}
	kithtest.Virtual(t, n, opts, func(t *testing.T, c *kithtest.Cluster) {
		s.t, s.Cluster, s.begun, s.ended = t, c, make(map[string]int), make(map[string]int)
		for _, node := range c.Nodes() {
			s.join(node)
		}
		t.Cleanup(func() {
			for _, schedule := range s.schedules {
				schedule.Stop()
			}
		})
		fn()
	})
}

// join adds the function and the jobs to a node that was started.
func (s *site) join(n *kith.Node) {
	s.t.Helper()
	if err := n.Handle("tick", s.tick); err != nil {
		s.t.Fatal(err)
	}
	schedule, err := s.jobs(n)
	if err != nil {
		s.t.Fatal(err)
	}
	s.schedules = append(s.schedules, schedule)
}

func (s *site) tick(ctx context.Context, m transport.Message) (transport.Message, error) {
	id := string(m.Body) + " " + m.Header[cron.FireTime]
	s.mu.Lock()
	s.begun[id]++
	s.active++
	s.maxActive = max(s.maxActive, s.active)
	s.mu.Unlock()
	var err error
	select {
	case <-time.After(s.take):
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active--
	if err == nil {
		s.ended[id]++
	}
	return transport.Message{Body: []byte(`"done"`)}, err
}

// calls returns how often the function has run at each fire time, in order, such as "00:01:00*1".
func (s *site) calls() string {
	begun := s.counted().begun
	var all []string
	for _, id := range slices.Sorted(maps.Keys(begun)) {
		_, clock, _ := strings.Cut(id, "T")
		all = append(all, fmt.Sprintf("%s*%d", strings.TrimSuffix(clock, "Z"), begun[id]))
	}
	return strings.Join(all, " ")
}

func (s *site) want(what, calls string) {
	s.t.Helper()
	if got := s.calls(); got != calls {
		s.t.Errorf("%s: the calls were %s, want %s", what, got, calls)
	}
}

// status returns the status of the first job.
func (s *site) status() cron.Status {
	s.t.Helper()
	for job, err := range kv.Typed[cron.Status](s.Nodes()[0].KV(), cron.Prefix, nil).All(s.t.Context()) {
		if err != nil {
			s.t.Fatal(err)
		}
		return job.Value
	}
	s.t.Fatal("there is no job")
	return cron.Status{}
}

// until sleeps until a time of day in virtual time, which begins at midnight.
func until(clock string) {
	at, err := time.Parse(time.TimeOnly, clock)
	if err != nil {
		panic(err)
	}
	today := time.Now().UTC().Truncate(24 * time.Hour)
	time.Sleep(time.Until(today.Add(at.Sub(at.Truncate(24 * time.Hour)))))
}

// one returns a function that adds one job.
func one(schedule string, options ...cron.Option) func(n *kith.Node) (*cron.Schedule, error) {
	return func(n *kith.Node) (*cron.Schedule, error) {
		return cron.Add(context.Background(), n, schedule, "tick", nil, options...)
	}
}

// consensusLeader returns the leader of the cluster.
func (s *site) consensusLeader() *kith.Node {
	var leader *kith.Node
	s.Await("a leader", func() bool {
		for _, n := range s.Nodes() {
			if c := n.Status().Consensus; c != nil && c.State == "leader" {
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}

// TestOncePerCluster: four jobs have 250 fire times each. The leader of the cluster or that of a job is killed 20 times, from a
// second to a millisecond before a fire time. Each fire time gets exactly one call.
func TestOncePerCluster(t *testing.T) {
	long.Costly(t)
	before := []time.Duration{time.Millisecond, 20 * time.Millisecond, 300 * time.Millisecond, time.Second}
	for id, calls := range killLeaders(t, 250, before) {
		if calls != 1 {
			t.Errorf("%s: %d calls", id, calls)
		}
	}
}

// TestKilledAtFireTime: if leaders are killed between claiming a fire time and recording the result, there is at most one call,
// or at least one.
func TestKilledAtFireTime(t *testing.T) {
	long.Costly(t)
	before := []time.Duration{0, -500 * time.Microsecond, -time.Millisecond, -2 * time.Millisecond}
	lost, repeated := 0, 0
	for id, calls := range killLeaders(t, 100, before) {
		if calls > 1 {
			t.Errorf("%s: %d calls", id, calls)
		}
		lost += 1 - calls
	}
	for id, calls := range killLeaders(t, 100, before, cron.AtLeastOnce()) {
		if calls < 1 {
			t.Errorf("%s: no call, in spite of AtLeastOnce", id)
		}
		repeated += calls - 1
	}
	t.Logf("%d calls were lost, and %d repeated", lost, repeated)
}

// killLeaders runs four jobs with so many fire times each, and kills a leader 20 times, shortly before fire times. It returns the number of
// calls that have begun for each fire time of each job.
func killLeaders(t *testing.T, times int, before []time.Duration, options ...cron.Option) map[string]int {
	const jobs, kills, interval = 4, 20, 4 * time.Second
	s := &site{jobs: func(n *kith.Node) (schedule *cron.Schedule, err error) {
		for i := range jobs { // all but the last schedule end with the node
			if schedule, err = cron.Add(context.Background(), n, "@every 4s", "tick", i, options...); err != nil {
				return nil, err
			}
		}
		return schedule, nil
	}}
	calls := make(map[string]int)
	virtual(t, 3, s, func() {
		time.Sleep(10 * time.Second)
		begin := time.Now().Truncate(interval)
		for i := range kills {
			at := begin.Add(time.Duration((i+1)*times/(kills+1)) * interval)
			time.Sleep(time.Until(at) - before[i%len(before)])
			killed := s.consensusLeader().Name()
			if i%2 == 1 {
				killed = s.status().Leader
			}
			s.Kill(killed)
			time.Sleep(2 * interval)
			s.join(s.Restart(killed))
		}
		time.Sleep(time.Until(begin.Add(time.Duration(times)*interval + interval/2)))
		begun := s.counted().begun
		for i := range jobs {
			for n := range times {
				id := fmt.Sprintf("%d %s", i, begin.Add(time.Duration(n+1)*interval).UTC().Format(time.RFC3339))
				calls[id] = begun[id]
			}
		}
	})
	return calls
}

// TestClockSetBack: neither the leader nor its successor repeats a fire time when clocks are set back over it.
func TestClockSetBack(t *testing.T) {
	long.Costly(t)
	var ahead atomic.Int64
	clock := cron.Clock(func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) })
	s := &site{jobs: one("* * * * *", clock, cron.CatchUp(10*time.Minute))}
	virtual(t, 3, s, func() {
		until("00:02:01")
		ahead.Store(int64(-90 * time.Second))
		until("00:03:20")
		s.want("after the clock was set back", "00:01:00*1 00:02:00*1")
		s.Kill(s.status().Leader)
		ahead.Store(int64(-100 * time.Second))
		until("00:04:30")
		s.want("after another leader has taken over", "00:01:00*1 00:02:00*1")
		until("00:05:30")
		s.want("later", "00:01:00*1 00:02:00*1 00:03:00*1")
		ahead.Store(int64(-3 * time.Hour)) // the clock was wrong, and the new time applies
		until("00:07:30")
		s.want("after a great correction", "21:06:00*1 21:07:00*1 00:01:00*1 00:02:00*1 00:03:00*1")
		ahead.Store(int64(time.Hour))
		until("00:08:30")
		s.want("after it was set forward", "21:06:00*1 21:07:00*1 00:01:00*1 00:02:00*1 00:03:00*1 01:08:00*1")
	})
}

// TestStop: other nodes continue when one stops its schedule, and the job stays when all do.
func TestStop(t *testing.T) {
	long.Test(t)
	s := &site{jobs: one("* * * * *"), take: 20 * time.Second}
	virtual(t, 3, s, func() {
		until("00:01:10")
		leader := s.status().Leader
		s.schedules[slices.Index(kithtest.Names(3), leader)].Stop()
		if s.counted().active != 0 {
			t.Error("Stop has not ended the call")
		}
		until("00:02:50")
		s.want("after the leader has stopped", "00:01:00*1 00:02:00*1")
		if st := s.status(); st.Leader == leader || st.Last.Error != "" {
			t.Errorf("the status is %+v, %+v", st, st.Last)
		}
		for _, schedule := range s.schedules {
			schedule.Stop()
		}
		until("00:04:00")
		s.want("after all have stopped", "00:01:00*1 00:02:00*1")
		if s.status().Next.IsZero() {
			t.Error("the job seems to be removed")
		}
	})
}

// TestOverlap: a fire time is skipped while a call is in progress, unless the job permits more.
func TestOverlap(t *testing.T) {
	long.Costly(t)
	s := &site{jobs: one("* * * * *"), take: 150 * time.Second}
	virtual(t, 3, s, func() {
		until("00:03:10")
		if st := s.status(); !st.Last.Running() || !st.Skipped.Equal(st.Last.FireTime.Add(2*time.Minute)) {
			t.Errorf("during the call the status is %+v, %+v", st, st.Last)
		}
		until("00:06:50")
		s.want("without overlap", "00:01:00*1 00:04:00*1")
		if st := s.status(); st.Last.Result != `"done"` || st.Last.Ended.Sub(st.Last.Started) < s.take || st.Last.Node == "" {
			t.Errorf("after the call the status is %+v, %+v", st, st.Last)
		}
		// The next leader cannot begin a call before that of the former one has ended.
		until("00:08:00")
		s.Kill(s.status().Leader)
		until("00:12:50")
		if most := s.counted().maxActive; most != 1 {
			t.Errorf("%d calls were active at the same time", most)
		}
	})
	s = &site{jobs: one("* * * * *", cron.Overlap()), take: 150 * time.Second}
	virtual(t, 1, s, func() {
		until("00:05:30")
		s.want("with overlap", "00:01:00*1 00:02:00*1 00:03:00*1 00:04:00*1 00:05:00*1")
		if most := s.counted().maxActive; most != 3 {
			t.Errorf("%d calls were active at the same time", most)
		}
	})
}

// TestCatchUp: after a time without nodes, the latest missed fire time is caught up, unless that is too late.
func TestCatchUp(t *testing.T) {
	s := &site{jobs: one("*/15 * * * *", cron.CatchUp(10*time.Minute))}
	virtual(t, 1, s, func() {
		down := func(from, to string) {
			until(from)
			s.Kill("alpha")
			until(to)
			s.join(s.Restart("alpha"))
		}
		until("00:14:00")
		s.want("a new job", "")
		down("00:16:00", "00:50:00")
		until("00:51:00")
		s.want("after 34 minutes", "00:15:00*1 00:45:00*1")
		down("00:59:00", "01:11:00")
		until("01:14:00")
		s.want("too late", "00:15:00*1 00:45:00*1")
	})
}

// TestLongCatchUp: the cluster remembers a job as long as a missed fire time may be caught up.
func TestLongCatchUp(t *testing.T) {
	const window = 72 * time.Hour
	s := &site{jobs: one("0 1 * * *", cron.CatchUp(window))}
	virtual(t, 1, s, func() {
		until("00:01:00")
		item, err := s.Nodes()[0].KV().Get(s.t.Context(), cron.Prefix+s.status().Name)
		if next := s.status().Next; err != nil || item.TTL < time.Until(next)+window {
			t.Errorf("the status expires after %v, %v", item.TTL, err)
		}
	})
}

// TestLeaderFailsDuringCall: the call is not repeated, and the status says so. With AtLeastOnce it is repeated.
func TestLeaderFailsDuringCall(t *testing.T) {
	long.Test(t)
	for _, tt := range []struct {
		options    []cron.Option
		calls, err string
	}{
		{nil, "00:02:00*1", "unknown: "},
		{[]cron.Option{cron.AtLeastOnce()}, "00:02:00*2", ""},
	} {
		s := &site{jobs: one("*/2 * * * *", tt.options...), take: time.Minute}
		virtual(t, 3, s, func() {
			until("00:02:10")
			s.Kill(s.status().Leader)
			until("00:03:50")
			s.want("after the leader has failed", tt.calls)
			if st := s.status(); st.Last.Running() || !strings.HasPrefix(st.Last.Error, tt.err) || (tt.err == "") != (st.Last.Error == "") {
				t.Errorf("the status is %+v, %+v", st, st.Last)
			}
		})
	}
}

// TestFunctionFailsDuringCall: if the node that runs the function fails, the same applies.
func TestFunctionFailsDuringCall(t *testing.T) {
	long.Test(t)
	for _, tt := range []struct {
		options []cron.Option
		calls   string
	}{
		{nil, "00:02:00*1"},
		{[]cron.Option{cron.AtLeastOnce()}, "00:02:00*2"},
	} {
		s := &site{jobs: one("*/2 * * * *", tt.options...), take: time.Minute}
		virtual(t, 3, s, func() {
			until("00:01:30")
			leader, runs := s.Node(s.status().Leader), ""
			for _, n := range s.Nodes() {
				if runs != "" || n == leader {
					n.Unhandle("tick")
				} else {
					runs = n.Name()
				}
			}
			until("00:02:10")
			s.Kill(runs)
			until("00:02:20")
			if err := leader.Handle("tick", s.tick); err != nil {
				t.Fatal(err)
			}
			until("00:03:50")
			s.want("after "+runs+" has failed", tt.calls)
			if st := s.status(); (st.Last.Error == "") != (len(tt.options) > 0) {
				t.Errorf("the status is %+v, %+v", st, st.Last)
			}
		})
	}
}

// TestLateFunction: a call waits for a node that handles the function.
func TestLateFunction(t *testing.T) {
	long.Test(t)
	s := &site{jobs: one("* * * * *")}
	virtual(t, 3, s, func() {
		for _, n := range s.Nodes() {
			n.Unhandle("tick")
		}
		until("00:01:10")
		if err := s.Nodes()[1].Handle("tick", s.tick); err != nil {
			t.Fatal(err)
		}
		until("00:01:50")
		s.want("with the function", "00:01:00*1")
		s.Nodes()[1].Unhandle("tick")
		until("00:02:50")
		if st := s.status(); !strings.Contains(st.Last.Error, "no handler") {
			t.Errorf("without the function the status is %+v, %+v", st, st.Last)
		}
	})
}

// TestTimeLimit: a call that hangs is canceled.
func TestTimeLimit(t *testing.T) {
	s := &site{jobs: one("* * * * *", cron.TimeLimit(10*time.Second)), take: time.Hour}
	virtual(t, 1, s, func() {
		until("00:01:30")
		if st, active := s.status(), s.counted().active; !strings.Contains(st.Last.Error, "timed out") || active != 0 {
			t.Errorf("%d calls are active, the status is %+v, %+v", active, st, st.Last)
		}
	})
}

func TestAddErrors(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{Logger: slog.New(slog.DiscardHandler)}, testAddErrors)
}

func testAddErrors(t *testing.T, c *kithtest.Cluster) {
	for _, tt := range []struct {
		schedule, function string
		args               any
		option             cron.Option
		words              string
	}{
		{"99 * * * *", "f", nil, cron.Overlap(), `cron: schedule "99 * * * *": `},
		{"0 0 31 4,6 *", "f", nil, cron.Overlap(), "no fire times"},
		{"* * * * *", "f", nil, cron.Delay(-1), "delay of -1ns"},
		{"* * * * *", "", nil, cron.Overlap(), "no function"},
		{"* * * * *", "f", make(chan int), cron.Overlap(), "arguments of f"},
		{"CRON_TZ=Not/Installed * * * * *", "f", nil, cron.Name("job"), "time/tzdata"},
		{"* * * * *", "f", nil, cron.TimeLimit(0), "time limit of 0s"},
		{"* * * * *", "f", nil, cron.CatchUp(-1), "within -1ns"},
	} {
		if _, err := cron.Add(t.Context(), c.Node("alpha"), tt.schedule, tt.function, tt.args, tt.option); err == nil || !strings.Contains(err.Error(), tt.words) {
			t.Errorf("%q %q: the error is %v, want %q", tt.schedule, tt.function, err, tt.words)
		}
	}
}
