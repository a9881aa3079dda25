package group_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// memberModel is the expected state of a group.
type memberModel struct {
	*testCluster
	rt      *rapid.T
	members []*modelMember // in the order of joining, including former ones
}

type modelMember struct {
	*group.Member
	node    *node
	data    string
	gone    bool
	revoked bool
}

func (m *memberModel) current() (all []*modelMember) {
	for _, s := range m.members {
		if !s.gone {
			all = append(all, s)
		}
	}
	return all
}

func (m *memberModel) drawNode() *node { return rapid.SampledFrom(m.nodes).Draw(m.rt, "node") }

func (m *memberModel) join() {
	n, name := m.drawNode(), rapid.SampledFrom([]string{"a", "b", "c"}).Draw(m.rt, "name")
	taken := slices.ContainsFunc(m.current(), func(s *modelMember) bool {
		return s.node == n && s.Name() == name && !s.revoked
	})
	leaving := slices.ContainsFunc(m.current(), func(s *modelMember) bool {
		return s.node == n && s.Name() == name && s.revoked
	})
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	member, err := n.Group("g").Join(ctx, group.Name(name), group.Data([]byte(name)))
	switch {
	case taken && !errors.Is(err, group.ErrTaken):
		m.rt.Fatalf("joined as %q twice: %v", name, err)
	case leaving && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, group.ErrTaken): // a delayed node does not know that it was revoked
		m.rt.Fatalf("joined as %q while the former member has not left: %v", name, err)
	case !taken && !leaving && err != nil:
		m.rt.Fatal(err)
	case err == nil:
		m.members = append(m.members, &modelMember{Member: member, node: n, data: name})
	}
}

// drawMember returns a current member, nil if there is none.
func (m *memberModel) drawMember() *modelMember {
	if all := m.current(); len(all) > 0 {
		return rapid.SampledFrom(all).Draw(m.rt, "member")
	}
	return nil
}

func (m *memberModel) step() {
	action := rapid.SampledFrom([]string{"join", "join", "join", "leave", "update", "revoke", "end", "delay"}).Draw(m.rt, "action")
	if action == "join" {
		m.join()
		return
	}
	if action == "delay" {
		m.drawNode().Delay(rapid.Bool().Draw(m.rt, "delayed"))
		return
	}
	s := m.drawMember()
	if s == nil {
		return
	}
	var err error
	switch action {
	case "leave":
		err, s.gone = s.Leave(context.Background()), true
	case "update":
		s.data = rapid.StringMatching("[xyz]{0,3}").Draw(m.rt, "data")
		err = s.Update(context.Background(), []byte(s.data))
	case "revoke":
		err, s.revoked = m.drawNode().Group("g").Revoke(context.Background(), s.Token()), true
	case "end":
		end(s.node)
		for _, other := range m.current() {
			if other.node == s.node {
				other.gone = true
				if other.Context().Err() == nil {
					m.rt.Fatalf("the context of %q has not ended with its session", other.Name())
				}
			}
		}
	}
	if err != nil {
		m.rt.Fatalf("%s: %v", action, err)
	}
}

// check compares the members that each node returns with the model.
func (m *memberModel) check() {
	want := m.current()
	for _, n := range m.nodes {
		members, err := n.Group("g").Members(context.Background())
		if err != nil {
			m.rt.Fatal(err)
		}
		if len(members) != len(want) {
			m.rt.Fatalf("%s sees %v, want %d members", n.Name, members, len(want))
		}
		for i, s := range want {
			got := members[i]
			if got.Token != s.Token() || got.Name != s.Name() || string(got.Data) != s.data ||
				got.Node != s.node.Name || got.Revoked != s.revoked {
				m.rt.Fatalf("%s sees %+v at %d, want %q of %s", n.Name, got, i, s.Name(), s.node.Name)
			}
		}
	}
	synctest.Wait()
	for i, s := range want {
		if s.Position() != i || s.Leading(i) || s.Leading(i+1) == s.revoked || (s.Context().Err() != nil) != s.revoked {
			m.rt.Fatalf("%q is at %d, revoked %v, context ended with %v; want %d", s.Name(), s.Position(), s.revoked, context.Cause(s.Context()), i)
		}
	}
	for _, s := range m.members {
		if s.gone && (s.Position() != -1 || s.Leading(100) || s.Context().Err() == nil) {
			m.rt.Fatalf("%q has left, but is at %d", s.Name(), s.Position())
		}
	}
}

// watcher checks the views of a watch that it reads, sometimes slowly.
type watcher struct {
	done   chan struct{}
	faults []string
	last   group.View
}

func startWatcher(ctx context.Context, g *group.Group, slow *rand.Rand) *watcher {
	f := &watcher{done: make(chan struct{})}
	go func() {
		defer close(f.done)
		first := true
		for v, err := range g.Watch(ctx) {
			if err != nil {
				f.faults = append(f.faults, err.Error())
				return
			}
			f.check(v, first)
			f.last, first = v, false
			if slow != nil {
				time.Sleep(time.Duration(slow.IntN(50)) * time.Millisecond)
			}
		}
	}()
	return f
}

func (f *watcher) check(v group.View, first bool) {
	fault := func(format string, args ...any) { f.faults = append(f.faults, fmt.Sprintf(format, args...)) }
	if !first && v.Revision <= f.last.Revision {
		fault("revision %d after %d", v.Revision, f.last.Revision)
	}
	for i, m := range v.Members {
		if i > 0 && m.Token <= v.Members[i-1].Token {
			fault("%+v at %d after %+v", m, i, v.Members[:i])
		}
		before := slices.IndexFunc(f.last.Members, func(b group.MemberInfo) bool { return b.Token == m.Token })
		if before >= 0 && before < i {
			fault("%+v was at %d before", m, before)
		}
	}
}

func TestMembersModel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rapid.Check(struct{ testing.TB }{t}, func(rt *rapid.T) { // hides Deadline, which has no meaning in a bubble
			m := &memberModel{testCluster: newTestCluster(t, 3), rt: rt}
			defer m.close()
			ctx, cancel := context.WithCancel(context.Background())
			watchers := []*watcher{
				startWatcher(ctx, m.nodes[0].Group("g"), nil),
				startWatcher(ctx, m.nodes[1].Group("g"), rand.New(rand.NewPCG(1, 2))),
			}
			defer func() {
				cancel()
				for _, f := range watchers {
					<-f.done
				}
			}()
			for range rapid.IntRange(1, 40).Draw(rt, "steps") {
				m.step()
				if rapid.Bool().Draw(rt, "check") {
					m.check()
				}
			}
			for _, n := range m.nodes {
				n.Delay(false)
			}
			m.check()
			synctest.Sleep(time.Second)
			want, _ := m.nodes[0].Group("g").Members(ctx)
			for i, f := range watchers {
				if len(f.faults) > 0 || !slices.Equal(names(f.last.Members), names(want)) {
					rt.Fatalf("watcher %d ends with %v, want %v; %q", i, f.last, want, f.faults)
				}
			}
			for _, s := range m.current() {
				if err := s.Leave(ctx); err != nil {
					rt.Fatal(err)
				}
			}
			if got := m.memberNames("g"); len(got) != 0 {
				rt.Fatalf("left behind: %v", got)
			}
		})
	})
}

// leadSimulation runs many Leads on nodes whose sessions end and whose proposals fail.
type leadSimulation struct {
	*testCluster
	leaders int

	mu      sync.Mutex
	rand    *rand.Rand
	healed  bool
	running map[*run]bool
	faults  []string
}

type run struct {
	ctx            context.Context
	token, session uint64
	finish         chan error
}

// injectFaults makes proposals of n fail before or after they are applied.
func (s *leadSimulation) injectFaults(n *node) {
	fail := func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !s.healed && s.rand.IntN(6) == 0 {
			return fmt.Errorf("injected: %w", outcome.ErrNoQuorum)
		}
		return nil
	}
	delay := func(ctx context.Context) {
		s.mu.Lock()
		d := time.Duration(s.rand.IntN(3)) * time.Millisecond
		s.mu.Unlock()
		time.Sleep(d)
	}
	n.BeforePropose = func(ctx context.Context, _ *statepb.Command) error { delay(ctx); return fail() }
	n.AfterPropose = func(ctx context.Context, _ *statepb.Command) error { delay(ctx); return fail() }
}

func (s *leadSimulation) fault(format string, args ...any) {
	s.faults = append(s.faults, fmt.Sprintf(format, args...))
}

// work is the function that Lead runs.
func (s *leadSimulation) work(ctx context.Context) error {
	r := &run{ctx: ctx, token: group.MemberOf(ctx).Token(), finish: make(chan error)}
	for _, slot := range s.slots("g") {
		if slot.Token == r.token {
			r.session = slot.Session
		}
	}
	s.mu.Lock()
	s.running[r] = true
	live := 0
	for other := range s.running {
		if other.ctx.Err() == nil {
			live++
		}
	}
	if live > s.leaders {
		s.fault("%d functions run at the same time, the limit is %d", live, s.leaders)
	}
	s.mu.Unlock()
	var err error
	select {
	case err = <-r.finish:
	case <-ctx.Done():
		s.mu.Lock()
		d := time.Duration(s.rand.IntN(1000)) * time.Millisecond
		s.mu.Unlock()
		time.Sleep(d) // the function does not return at once
		s.mu.Lock()
		defer s.mu.Unlock()
		if !s.hasSlot(r) {
			s.fault("slot %d was released while its function runs, after %v", r.token, context.Cause(ctx))
		}
		delete(s.running, r)
		return context.Cause(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.running, r)
	return err
}

// hasSlot reports whether the slot of r is in the queue, or its session has ended.
func (s *leadSimulation) hasSlot(r *run) (yes bool) {
	s.cluster.View(func(m *state.Machine) {
		if _, there := m.Session(r.session); !there {
			yes = true
			return
		}
		q, _ := m.Queue(statepb.QueueName_GROUP, "g")
		_, yes = q.Find(r.token)
	})
	return yes
}

func (s *leadSimulation) randomRun() *run {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []*run
	for r := range s.running {
		if r.ctx.Err() == nil {
			all = append(all, r)
		}
	}
	if len(all) == 0 {
		return nil
	}
	slices.SortFunc(all, func(a, b *run) int { return int(a.token) - int(b.token) })
	return all[s.rand.IntN(len(all))]
}

func TestLeadWithRandomFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rapid.Check(struct{ testing.TB }{t}, func(rt *rapid.T) { // hides Deadline, which has no meaning in a bubble
			leaders := rapid.IntRange(1, 3).Draw(rt, "leaders")
			seed := rapid.Uint64().Draw(rt, "seed")
			s := &leadSimulation{testCluster: newTestCluster(t, 3), leaders: leaders, running: make(map[*run]bool), rand: rand.New(rand.NewPCG(seed, 0))}
			defer s.close()
			for _, n := range s.nodes {
				s.injectFaults(n)
			}
			var options []group.Option
			if rapid.Bool().Draw(rt, "by PID") {
				options = append(options, group.ByPID(leaders))
				if rapid.Bool().Draw(rt, "preempt") {
					options = append(options, group.Preempt(time.Second))
				}
			}
			var wg sync.WaitGroup
			ctx, cancel := context.WithCancel(context.Background())
			defer wg.Wait()
			defer cancel()
			members := rapid.IntRange(1, 8).Draw(rt, "members")
			for i := range members {
				g := s.nodes[i%len(s.nodes)].Group("g", options...)
				wg.Go(func() {
					for ctx.Err() == nil {
						g.Lead(ctx, leaders, s.work, group.Name(fmt.Sprint(i)))
					}
				})
			}
			for range rapid.IntRange(1, 30).Draw(rt, "steps") {
				time.Sleep(time.Duration(rapid.IntRange(0, 300).Draw(rt, "ms")) * time.Millisecond)
				switch rapid.SampledFrom([]string{"finish", "end", "revoke", "delay"}).Draw(rt, "action") {
				case "finish":
					if r := s.randomRun(); r != nil {
						select {
						case r.finish <- nil:
						case <-r.ctx.Done():
						}
					}
				case "end":
					if n := rapid.SampledFrom(s.nodes).Draw(rt, "node"); n.SessionID() != 0 {
						end(n)
					}
				case "revoke":
					if slots := s.slots("g"); len(slots) > 0 {
						token := rapid.SampledFrom(slots).Draw(rt, "slot").Token
						s.cluster.Propose(&statepb.Command{Op: &statepb.Command_Revoke{Revoke: &statepb.Revoke{
							Queue: &statepb.QueueName{Kind: statepb.QueueName_GROUP, Name: "g"}, Token: token,
						}}})
					}
				case "delay":
					rapid.SampledFrom(s.nodes).Draw(rt, "node").Delay(rapid.Bool().Draw(rt, "delayed"))
				}
			}
			s.heal(rt, min(leaders, members))
			cancel()
			wg.Wait()
			time.Sleep(time.Minute)
			if got := s.slots("g"); len(got) != 0 {
				rt.Fatalf("left in the queue: %v", got)
			}
			if len(s.faults) > 0 {
				rt.Fatalf("%q", s.faults)
			}
		})
	})
}

// heal ends all faults, and checks that as many functions run as should.
func (s *leadSimulation) heal(rt *rapid.T, want int) {
	s.mu.Lock()
	s.healed = true
	s.mu.Unlock()
	for _, n := range s.nodes {
		n.Delay(false)
	}
	synctest.Sleep(time.Minute)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.running) != want {
		rt.Fatalf("%d functions run, want %d; in the group: %v", len(s.running), want, s.slots("g"))
	}
}
