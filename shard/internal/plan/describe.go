package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/shard/internal/record"
)

// maxCauses limits how many workers are named in the Cause of a plan.
const maxCauses = 4

// describeUnassigned says why a plan leaves shards without an owner. It returns "" if every shard
// has an owner or is in quarantine.
func describeUnassigned(p *record.Plan) string {
	ownerless, suspects := 0, 0
	for i := range p.Owners {
		if owner, _ := p.Of(i); owner == 0 && !p.Ledger.IsQuarantined(i) {
			ownerless++
			suspects += oneIf(p.Apart.Has(i))
		}
	}

	switch ownerless {
	case 0:
		return ""
	case suspects:
		return "workers keep dying, so their shards start in turns to find the one that kills them"
	}

	remedy := "start more workers, or raise MaxShards (--max-shards)"
	if slices.ContainsFunc(p.Workers, func(w record.PlanWorker) bool { return w.Standing == record.Drained }) {
		remedy = "start more workers, or use `kith shards undrain`"
	}
	return fmt.Sprintf("no worker has room for %s: %s", phrase.Count(ownerless, "shard"), remedy)
}

// describeChange names the workers that are in only one of two plans, or that the plans treat
// differently.
func describeChange(before, now *record.Plan) string {
	var causes []string
	compare := func(p, other *record.Plan, text string) {
		if p == nil {
			return
		}

		ids := other.WorkerIDs()
		for _, w := range p.Workers {
			if w.ID != 0 && !ids[w.ID] {
				causes = append(causes, w.Node+text)
			}
		}
	}

	compare(before, now, " is gone")
	compare(now, before, " has joined")
	causes = append(causes, describeStandings(before, now)...)
	for _, t := range now.Ledger.Troubles {
		was, _ := before.Of(t.Index)
		if owner, _ := now.Of(t.Index); t.IsQuarantined() && owner != was {
			causes = append(causes, fmt.Sprintf("shard %d is in quarantine", t.Index))
		}
	}
	if len(causes) > maxCauses {
		causes = append(causes[:maxCauses], "and others")
	}
	return strings.Join(causes, ", ")
}

// describeStandings names the workers that two plans treat differently. The earlier plan may be
// nil.
func describeStandings(before, now *record.Plan) (causes []string) {
	if before == nil {
		return nil
	}

	former := make(map[uint64]record.PlanWorker)
	for _, w := range before.Workers {
		former[w.ID] = w
	}

	for _, w := range now.Workers {
		switch was, ok := former[w.ID]; {
		case !ok || was.Standing == w.Standing && was.Trial == w.Trial:
		case w.Trial > 0:
			causes = append(causes, w.Node+" is tried again")
		case w.Standing == record.Good:
			causes = append(causes, fmt.Sprintf("%s is no longer %s", w.Node, was.Standing))
		default:
			causes = append(causes, fmt.Sprintf("%s is %s", w.Node, w.Standing))
		}
	}
	return causes
}
