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
