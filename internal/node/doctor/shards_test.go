package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/shard"
)

func TestDiagnoseShards(t *testing.T) {
	set := func(planAge time.Duration, shards ...shard.Info) []shard.Status {
		for i := range shards {
			shards[i].Index = i
		}
		return []shard.Status{{Name: "tenants", Count: len(shards), PlanAge: planAge, Shards: shards}}
	}
	owned, unowned := shard.Info{Owner: "alpha", Planned: "alpha"}, shard.Info{Planned: "bravo"}
	draining := func(d time.Duration) shard.Info {
		return shard.Info{Owner: "alpha", Planned: "bravo", Moving: true, Draining: d}
	}

	with := func(sets []shard.Status, blocked string, workers ...shard.Worker) []shard.Status {
		sets[0].Blocked, sets[0].Workers = blocked, workers
		return sets
	}
	failing := func(node string) shard.Worker {
		return shard.Worker{Node: node, Failing: true, Error: "shard 3: no database"}
	}

	for _, c := range []struct {
		sets []shard.Status
		want string
	}{
		{set(time.Hour, owned, draining(3*time.Second)), "ok: 2 shards in 1 set"},
		{set(time.Second, owned, unowned), "ok: "},
		{set(time.Minute, owned, unowned), `problem: no owner for shard 1 of "tenants": bravo is the planned owner`},
		{set(time.Minute, make([]shard.Info, 20)...), `problem: no owner for shards 0, 1, 2, 3, 4, 5, 6, 7 and 12 more of "tenants": there is no plan`},
		{
			set(0, draining(time.Minute), owned, draining(11*time.Second)),
			`problem: alpha does not drain shards 0 and 2 of "tenants", for 1m0s now`,
		},
		{
			with(set(0, owned), "", failing("charlie"), failing("bravo")),
			`problem: the shards of "tenants" fail on bravo and charlie: the last error on bravo is "shard 3: no database"`,
		},
		{with(set(0, owned), "", shard.Worker{Node: "bravo", Failing: true, Drained: true}), "ok: "},
		{with(set(0, owned), "", shard.Worker{Node: "bravo", Unreachable: true}), `problem: the other workers of "tenants" cannot call bravo`},
		{with(set(time.Hour, owned), "", shard.Worker{Node: "alpha", Drained: true, Planned: 1}), `warning: shards of "tenants" stay on alpha`},
		{set(0, owned, shard.Info{Owner: "alpha", Loading: time.Minute}), `problem: alpha has been loading shard 1 of "tenants" for 1m0s`},
		{with(set(0, owned, shard.Info{}), "no room"), `problem: no owner for shard 1 of "tenants": no room`},
		{
			with(set(0, owned, shard.Info{Failed: 1}), "", shard.Worker{Node: "alpha", Error: "shard 1: bad record"}),
			`problem: no owner for shard 1 of "tenants", because the function fails: the last error on alpha is "shard 1: bad record"`,
		},
		{set(0, shard.Info{Owner: "alpha", Age: time.Second, Failed: 2}), "ok: "},
	} {
		found := DiagnoseShards(c.sets)
		if len(found) != 1 || !strings.HasPrefix(found[0].Level+": "+found[0].Text, c.want) {
			t.Errorf("got %+v, want %s", found, c.want)
		}
	}

	if found := DiagnoseShards(nil); found != nil {
		t.Errorf("without sets: %+v", found)
	}
}
