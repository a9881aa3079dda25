package programs

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"
)

// A node restarts without a majority. It uses a default while it has no copy of a setting, so its
// first read may fail, but must return within its deadline.
func TestStaleReadsAfterRestartWithoutMajority(t *testing.T) {
	run(t, func(p *program) {
		read := func(ctx context.Context, _ int) error {
			_, err := p.Node("bravo").KV().Stale().Get(ctx, "key/0")
			return err
		}
		p.call(0, time.Second, p.write(100))
		time.Sleep(time.Second)
		p.call(1, time.Second, p.write(100)) // stores that the first write is committed
		time.Sleep(time.Second)

		p.Kill("bravo")
		p.Partition([]string{"bravo"})
		p.started = append(p.started, p.Restart("bravo"))
		p.call(0, 50*time.Millisecond, func(ctx context.Context, caller int) error {
			_ = read(ctx, caller)
			return ctx.Err()
		})
		time.Sleep(time.Second)
		p.call(0, 50*time.Millisecond, read)

		p.Heal()
		p.must(p.Node("bravo").Ready(p.t.Context()))
	})
}

// A node reads a setting at its start: from its own copy and, if that fails, from the cluster. The
// setting has changed while the node was down.
func TestStaleReadWithFallbackAfterRestart(t *testing.T) {
	run(t, func(p *program) {
		set := func(value string) {
			_, err := p.Node("alpha").KV().Set(p.t.Context(), "database", []byte(value))
			p.must(err)
			time.Sleep(10 * time.Second)
		}
		set("former")
		p.Leave("bravo")
		set("present")

		p.started = append(p.started, p.Restart("bravo"))
		p.call(0, time.Second, func(ctx context.Context, _ int) error {
			keys := p.Node("bravo").KV()
			entry, err := keys.Stale().Get(ctx, "database")
			if err != nil {
				entry, err = keys.Get(ctx, "database")
			}
			if err == nil && string(entry.Value) != "present" {
				err = fmt.Errorf("the node starts with the %s database", entry.Value)
			}
			return err
		})
	})
}

// After a power cut, one node is back before the others. Its program loads many settings from the
// node's copy, with a deadline for each and one for all.
func TestStaleSettingsAfterRestartAlone(t *testing.T) {
	run(t, func(p *program) {
		p.restartAlone("bravo")
		all, cancel := context.WithTimeout(p.t.Context(), 200*time.Millisecond)
		defer cancel()

		for range 100 {
			ctx, cancel := context.WithTimeout(all, 50*time.Millisecond)
			_, err := p.Node("bravo").KV().Stale().Get(ctx, "key/0")
			cancel()
			p.check(err)
		}
		p.Heal()
	})
}

// A client of that node reads one setting, with a short deadline.
func TestStaleClientAfterRestartAlone(t *testing.T) {
	run(t, func(p *program) {
		p.restartAlone("bravo")
		ctx, cancel := context.WithTimeout(p.t.Context(), 100*time.Millisecond)
		defer cancel()

		_, err := p.client("bravo").Stale().Get(ctx, "key/0")
		p.check(errors.Join(err, ctx.Err()))
		p.Heal()
	})
}

// restartAlone writes key/0, and restarts a node behind a partition. It gives the node time to apply
// its log, because stale reads fail until then in releases before 0.9.0.
func (p *program) restartAlone(name string) {
	for caller := range 2 { // the second write stores that the first is committed
		p.must(p.write(100)(p.t.Context(), caller))
		time.Sleep(time.Second)
	}

	p.Kill(name)
	p.Partition([]string{name})
	p.started = append(p.started, p.Restart(name))
	time.Sleep(20 * time.Millisecond)
}
