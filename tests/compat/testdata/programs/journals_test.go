package programs

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// serveJournals makes a node a worker of the set "app". Each owner gets its function from newApply,
// and the report counts the calls of these functions. stop hands the shards over in order.
func serveJournals[S, E, R any](p *program, name string, count int, newApply func() func(*S, E) R) (stop func()) {
	set := p.Node(name).Shards("app", count)
	ctx, cancel := context.WithCancel(p.t.Context())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		set.Run(ctx, func(ctx context.Context, s *shard.Shard) error {
			apply := newApply()
			machine, err := shard.OpenMachine(ctx, s, func(state *S, event E) R {
				p.note(func(r *report) { r.Applied++ })
				return apply(state, event)
			})
			if err != nil {
				return err
			}
			return machine.Serve(nil)
		})
	}()

	return func() {
		cancel()
		<-stopped
	}
}

// always gives all owners the same function.
func always[F any](apply F) func() F { return func() F { return apply } }

// expect sends an event from charlie, and records a call that fails unless it has the wanted result.
func expect[E any, R comparable](p *program, count int, key string, event E, want R) {
	p.call(0, time.Minute, func(ctx context.Context, _ int) error {
		got, err := shard.Do[R](ctx, p.Node("charlie").Shards("app", count), key, event)
		if err == nil && got != want {
			err = fmt.Errorf("the result of %v for %q is %v, not %v", event, key, got, want)
		}
		return err
	})
}

// visits counts the events of each page.
type visits map[string]int

func visit(v *visits, page string) int {
	(*v)[page]++
	return (*v)[page]
}

// visitors sends events from charlie. Each caller has a page of its own, and checks its count.
func (p *program) visitors(callers, count int) (stop func()) {
	set, counts := p.Node("charlie").Shards("app", count), make([]int, callers)
	return p.pool(callers, time.Minute, func(ctx context.Context, caller int) error {
		page := fmt.Sprint("page/", caller)
		got, err := shard.Do[int](ctx, set, page, page)
		if counts[caller]++; err == nil && got != counts[caller] {
			err = fmt.Errorf("visit %d of %s has the number %d", counts[caller], page, got)
		}
		return err
	})
}

func TestBusyJournalsInRollOut(t *testing.T) {
	const count = 4
	run(t, func(p *program) {
		serve := func(name string) { serveJournals(p, name, count, always(visit)) }
		p.deploy(serve)
		time.Sleep(10 * time.Second)

		defer p.visitors(4, count)()
		p.rollOut(serve)
	})
}

func TestBusyJournalsInCrash(t *testing.T) {
	const count = 4
	run(t, func(p *program) {
		p.deploy(func(name string) { serveJournals(p, name, count, always(visit)) })
		time.Sleep(10 * time.Second)

		defer p.visitors(8, count)()
		time.Sleep(time.Second)
		p.Kill("bravo")
		p.restart("bravo")
		time.Sleep(time.Second)
	})
}

// Large documents get a small edit now and then, while a job reads other keys, computes, and writes
// its result if they have not changed.
func TestQuietJournalsBesideKeys(t *testing.T) {
	const count = 8
	type document struct{ Text string }
	edit := func(d *document, text string) int {
		d.Text += text
		return len(d.Text)
	}

	run(t, func(p *program) {
		p.deploy(func(name string) { serveJournals(p, name, count, always(edit)) })
		time.Sleep(10 * time.Second)

		set, keys := p.Node("charlie").Shards("app", count), p.Node("charlie").KV()
		editAll := func(text string) {
			p.burst(count, time.Minute, func(ctx context.Context, index int) error {
				_, err := shard.Do[int](ctx, set.At(index), "edit", text)
				return err
			})
			time.Sleep(15 * time.Second)
		}
		editAll(strings.Repeat("text", 16<<10))
		p.forget()

		read, err := keys.Snapshot(p.t.Context())
		p.must(err)
		for range 4 {
			editAll("!")
		}
		_, err = keys.Set(p.t.Context(), "reports/latest", nil, kv.IfUnchanged("reports/", read.Revision()))
		p.check(err)
	})
}

// Each owner makes the opening balances itself, and the first event puts them into the state.
func TestJournalWithOpeningState(t *testing.T) {
	type bank struct{ Balances map[string]int }
	newWithdraw := func() func(*bank, int) int {
		opening := map[string]int{"alice": 100}
		return func(b *bank, amount int) int {
			if b.Balances == nil {
				b.Balances = opening
			}
			b.Balances["alice"] -= amount
			return b.Balances["alice"]
		}
	}

	run(t, func(p *program) {
		serveJournals(p, "bravo", 1, newWithdraw)
		for balance := 95; balance >= 0; balance -= 5 {
			expect(p, 1, "alice", 5, balance)
			time.Sleep(100 * time.Millisecond)

			if balance == 50 {
				p.Kill("bravo")
				p.restart("bravo")
				serveJournals(p, "alpha", 1, newWithdraw)
			}
		}
	})
}

// The state differs from its JSON in ways that change no result: a map that is empty again, and an
// index that is built on demand.
func TestJournalWithIndex(t *testing.T) {
	type ticket struct{ Title string }
	type tracker struct {
		Open   map[string]bool `json:",omitempty"`
		All    []*ticket
		Titles map[string]bool `json:"-"`
	}
	toggle := func(s *tracker, title string) int {
		if s.Titles == nil {
			s.Titles = map[string]bool{}
			for _, known := range s.All {
				s.Titles[known.Title] = true
			}
		}
		if s.Titles[title] {
			delete(s.Open, title)
			return len(s.Open)
		}

		if s.Open == nil {
			s.Open = map[string]bool{}
		}
		s.All = append(s.All, &ticket{title})
		s.Open[title], s.Titles[title] = true, true
		return len(s.Open)
	}

	run(t, func(p *program) {
		stop := serveJournals(p, "bravo", 1, always(toggle))
		for i := range 8 {
			expect(p, 1, "tickets", fmt.Sprint("ticket ", i), 1)
			expect(p, 1, "tickets", fmt.Sprint("ticket ", i), 0)

			if i == 3 {
				stop()
				serveJournals(p, "alpha", 1, always(toggle))
			}
		}
	})
}

// The result is a part of the state, which the other events of its batch change. After a crash, the
// next owner replays them.
func TestJournalReturnsItsState(t *testing.T) {
	count := func(v *visits, page string) visits {
		visit(v, page)
		return *v
	}

	run(t, func(p *program) {
		serveJournals(p, "bravo", 1, always(count))
		set := p.Node("charlie").Shards("app", 1)
		send := func(ctx context.Context, caller int) error {
			_, err := shard.Do[visits](ctx, set, "site", fmt.Sprint("page/", caller%3))
			return err
		}
		for range 4 {
			p.burst(10, time.Minute, send)
		}

		p.Kill("bravo")
		serveJournals(p, "alpha", 1, always(count))
		p.burst(10, time.Minute, send)
		p.restart("bravo")
	})
}

// A release changes what an event returns. The orderly roll-out replays nothing, so that no stored
// event is judged by the new rule.
func TestJournalWithNewRuleInRollOut(t *testing.T) {
	type account struct {
		Notes  string
		Points int
	}
	rule := func(factor int) func() func(*account, string) int {
		return always(func(a *account, note string) int {
			a.Notes += note
			a.Points += factor
			return a.Points
		})
	}

	run(t, func(p *program) {
		serveJournals(p, "bravo", 1, rule(1))
		for points := 1; points <= 3; points++ {
			expect(p, 1, "alice", "a purchase", points)
		}

		p.leave("bravo")
		p.restart("bravo")
		serveJournals(p, "bravo", 1, rule(10))
		expect(p, 1, "alice", "a purchase", 13)
	})
}

// shop is too large for a snapshot while it is idle.
type shop struct {
	Catalog string
	Total   int
}

type receipt struct{ Total int }

func sellAt(price int) func(*shop, int) receipt {
	return func(s *shop, items int) receipt {
		s.Catalog, s.Total = strings.Repeat("item", 2000), s.Total+items*price
		return receipt{s.Total}
	}
}

// sellAndCrash sells items for 30 on bravo, which crashes and restarts after a quiet time.
func (p *program) sellAndCrash() {
	serveJournals(p, "bravo", 1, always(sellAt(10)))
	for total := 10; total <= 30; total += 10 {
		expect(p, 1, "shop", 1, receipt{total})
	}
	time.Sleep(15 * time.Second)

	p.Kill("bravo")
	p.restart("bravo")
}

// The owner that a release with a new price replaces has only loaded its events.
func TestJournalWithNewRuleAfterEarlierCrash(t *testing.T) {
	run(t, func(p *program) {
		p.sellAndCrash()
		serveJournals(p, "bravo", 1, always(sellAt(10)))
		time.Sleep(15 * time.Second)

		p.leave("bravo")
		p.restart("bravo")
		serveJournals(p, "bravo", 1, always(sellAt(20)))
		expect(p, 1, "shop", 1, receipt{50})
	})
}

// A release adds a field to the result, and starts after a crash.
func TestJournalWithNewResultInCrash(t *testing.T) {
	type itemized struct{ Total, Items int }
	run(t, func(p *program) {
		p.sellAndCrash()
		serveJournals(p, "bravo", 1, always(func(s *shop, items int) itemized { return itemized{sellAt(10)(s, items).Total, items} }))
		expect(p, 1, "shop", 1, itemized{40, 1})
	})
}

func TestReshard(t *testing.T) {
	const pages = 10
	run(t, func(p *program) {
		visitAll := func(count, want int) {
			for i := range pages {
				page := fmt.Sprint("page/", i)
				expect(p, count, page, page, want)
			}
		}
		stop := serveJournals(p, "bravo", 2, always(visit))
		visitAll(2, 1)
		stop()

		p.must(shard.Reshard(p.t.Context(), p.Node("bravo").Shards("app", 4), visit, func(from *visits, to func(string) *visits) {
			for page, n := range *from {
				(*to(page))[page] = n
			}
		}))
		serveJournals(p, "bravo", 4, always(visit))
		visitAll(4, 2)
	})
}

// A worker leaves with many journals that it has only replayed.
func TestManyReplayedJournalsInRollOut(t *testing.T) {
	const count = 32
	run(t, func(p *program) {
		set := p.Node("charlie").Shards("app", count)
		sell := func(ctx context.Context, index int) error {
			_, err := shard.Do[receipt](ctx, set.At(index), "sale", 1)
			return err
		}
		serveJournals(p, "bravo", count, always(sellAt(10)))
		time.Sleep(10 * time.Second)
		p.burst(count, time.Minute, sell)

		p.Kill("bravo")
		p.restart("bravo")
		serveJournals(p, "bravo", count, always(sellAt(10)))
		time.Sleep(15 * time.Second)

		p.leave("bravo")
		p.restart("bravo")
		serveJournals(p, "bravo", count, always(sellAt(10)))
		time.Sleep(10 * time.Second)
		p.burst(count, time.Minute, sell)
	})
}
