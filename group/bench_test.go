package group_test

import (
	"context"
	"fmt"
	"runtime"
	"testing"

	"github.com/kith-go/kith/group"
)

// joinMany adds ten members, on five nodes, to each of many groups.
func joinMany(b *testing.B, w *testCluster, groups int) [][]*group.Member {
	all := make([][]*group.Member, groups)
	for i := range all {
		for j := range 10 {
			n := w.nodes[j%len(w.nodes)]
			member, err := n.Group(fmt.Sprint("group/", i)).Join(context.Background(), group.Name(fmt.Sprint("member ", j)))
			if err != nil {
				b.Fatal(err)
			}
			all[i] = append(all[i], member)
		}
	}
	return all
}

// BenchmarkMemberMemory measures the memory of a member on all five nodes, without their state machines.
func BenchmarkMemberMemory(b *testing.B) {
	const groups = 1000
	for b.Loop() {
		w := newTestCluster(b, 5)
		before, goroutines := heap(), runtime.NumGoroutine()
		joined := joinMany(b, w, groups)
		with, n := heap(), runtime.NumGoroutine()-goroutines
		b.ReportMetric(float64(n)/groups, "goroutines/group")
		for _, g := range joined {
			for _, s := range g {
				if err := s.Leave(context.Background()); err != nil {
					b.Fatal(err)
				}
			}
		}
		w.close()
		b.ReportMetric(float64(with-before)/(groups*10), "B/member")
		runtime.KeepAlive(joined)
	}
}

// heap returns the bytes in use, stacks included.
func heap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc + m.StackInuse
}

// BenchmarkLeave measures one leave and one join in one of many groups of ten.
func BenchmarkLeave(b *testing.B) {
	for _, groups := range []int{1, 1000} {
		b.Run(fmt.Sprint("groups=", groups), func(b *testing.B) { benchmarkLeave(b, groups) })
	}
}

func benchmarkLeave(b *testing.B, groups int) {
	w := newTestCluster(b, 5)
	defer w.close()
	joined := joinMany(b, w, groups)
	ctx := context.Background()
	i := 0
	b.ReportAllocs()
	for b.Loop() {
		g, n := i%groups, w.nodes[i/groups%len(w.nodes)]
		i++
		if err := joined[g][0].Leave(ctx); err != nil {
			b.Fatal(err)
		}
		member, err := n.Group(fmt.Sprint("group/", g)).Join(ctx, group.Name(fmt.Sprint("again ", i)))
		if err != nil {
			b.Fatal(err)
		}
		copy(joined[g], joined[g][1:])
		joined[g][9] = member
	}
}

// BenchmarkWatch measures a change of a group of ten until a watcher gets it.
func BenchmarkWatch(b *testing.B) {
	w := newTestCluster(b, 1)
	defer w.close()
	g := w.nodes[0].Group("g")
	var member *group.Member
	for i := range 10 {
		var err error
		if member, err = g.Join(context.Background(), group.Name(fmt.Sprint(i))); err != nil {
			b.Fatal(err)
		}
	}
	ctx := b.Context()
	changes := 0
	b.ReportAllocs()
	b.ResetTimer()
	for _, err := range g.Watch(ctx) {
		if err != nil {
			b.Fatal(err)
		}
		if changes++; changes > b.N {
			break
		}
		if err := member.Update(ctx, fmt.Append(nil, changes)); err != nil {
			b.Fatal(err)
		}
	}
}
