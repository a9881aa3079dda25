package shard

import (
	"slices"
	"time"
)

// ledger is what the planners remember of the shards. It is part of the plan, and never modified.
type ledger struct {
	Deaths   []death   `json:"deaths,omitempty"` // oldest first
	Troubles []trouble `json:"troubles,omitempty"`
}

// death is the loss of a worker. It is open while any of its shards may have caused it. After that
// it has no Shards, and only shows how often workers die for other reasons. A planner of release
// 0.7.0 drops such a closed death.
type death struct {
	Run    uint64        `json:"run"`
	Node   string        `json:"node"`
	At     instant       `json:"at"`
	Shards bitmap        `json:"shards"`
	Lasted time.Duration `json:"lasted,omitempty"` // at most, since they had started

	Suspects int  `json:"suspects,omitempty"` // how many of them were suspects afterwards
	Proven   bool `json:"proven,omitempty"`   // one was the only suspect, before and afterwards
}

// trouble is a shard that has failed or is in quarantine, until it runs well.
type trouble struct {
	Index  int           `json:"index"`
	Began  instant       `json:"began"`
	Runs   []uint64      `json:"runs,omitempty"`   // the first two workers on which it has failed
	Lasted time.Duration `json:"lasted,omitempty"` // its longest attempt that had loaded

	Compared instant `json:"compared,omitempty"` // since when others are known to start well
	Strikes  int     `json:"strikes,omitempty"`  // its failures since then
	Last     instant `json:"last,omitempty"`     // when the last of these had begun

	Quarantine quarantine `json:"quarantine,omitzero"`
}

// quarantine is zero for a shard that is not in quarantine.
type quarantine struct {
	Cause    string  `json:"cause"`
	Kills    int     `json:"kills,omitempty"` // the pauses in a row that a death has caused
	Revision uint64  `json:"revision"`        // at which the pause has begun
	Due      instant `json:"due"`             // when it ends
	Trial    instant `json:"trial,omitempty"` // since when it is tried; 0 in the pause

	// These are for a shard that has killed no worker.
	Newest   uint64 `json:"newest,omitempty"`   // a worker with a higher Run may have the fix
	On       uint64 `json:"on,omitempty"`       // the Run of the worker for the trial; 0 for any
	Together bool   `json:"together,omitempty"` // another shard has recovered, so the trial need not be alone
}

func (t trouble) isQuarantined() bool { return t.Quarantine.Cause != "" }

func (l ledger) isEmpty() bool { return l.Deaths == nil && l.Troubles == nil }

func (d death) isClosed() bool { return d.Shards == nil }

// openDeaths returns the deaths that a shard may have caused, nil if there are none.
func (l ledger) openDeaths() (open []death) {
	for _, d := range l.Deaths {
		if !d.isClosed() {
			open = append(open, d)
		}
	}
	return open
}

// find returns the trouble of a shard, nil if it has none.
func (l ledger) find(index int) *trouble {
	if i := slices.IndexFunc(l.Troubles, func(t trouble) bool { return t.Index == index }); i >= 0 {
		return &l.Troubles[i]
	}
	return nil
}

func (l ledger) isQuarantined(index int) bool {
	t := l.find(index)
	return t != nil && t.isQuarantined()
}
