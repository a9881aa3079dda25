package record

import (
	"slices"
	"time"
)

// Ledger records the failures of shards and the deaths of workers. It is part of the plan, so it
// passes from one planner to the next. It is never modified.
type Ledger struct {
	Deaths   []Death   `json:"deaths,omitempty"` // oldest first
	Troubles []Trouble `json:"troubles,omitempty"`
}

// Death records the loss of a worker. A death is open while any of the worker's shards may have
// caused it. A closed death has no Shards, and only shows how often workers die for other reasons.
type Death struct {
	Run    uint64        `json:"run"`
	Node   string        `json:"node"`
	At     Instant       `json:"at"`
	Shards Bitmap        `json:"shards"`
	Lasted time.Duration `json:"lasted,omitempty"` // upper bound of the time from the shards' start to the death

	Suspects int  `json:"suspects,omitempty"` // how many of Shards were suspects after the death
	Proven   bool `json:"proven,omitempty"`   // exactly one of Shards was a suspect, before and after the death
}

// Trouble records a shard that has failed or is in quarantine. It is removed when the shard runs
// well.
type Trouble struct {
	Index  int           `json:"index"`
	Began  Instant       `json:"began"`
	Runs   []uint64      `json:"runs,omitempty"`   // the first two workers on which the shard has failed
	Lasted time.Duration `json:"lasted,omitempty"` // the shard's longest attempt that finished loading

	Compared Instant `json:"compared,omitempty"` // since when other shards are known to start well
	Strikes  int     `json:"strikes,omitempty"`  // the shard's failures since Compared
	Last     Instant `json:"last,omitempty"`     // when the last of those failed attempts began

	Quarantine Quarantine `json:"quarantine,omitzero"`
}

// Quarantine is the state of a shard's quarantine, in which pauses alternate with trials. It is zero
// for a shard that is not in quarantine.
type Quarantine struct {
	Cause    string  `json:"cause"`
	Kills    int     `json:"kills,omitempty"` // how many pauses in a row were caused by a worker's death
	Revision uint64  `json:"revision"`        // the revision at which the pause began
	Due      Instant `json:"due"`             // when the pause ends
	Trial    Instant `json:"trial,omitempty"` // when the current trial began; 0 during a pause

	// These fields apply only to a shard that has killed no worker.
	Newest   uint64 `json:"newest,omitempty"`   // a worker with a higher Run is newer, and may have a fix
	On       uint64 `json:"on,omitempty"`       // the Run of the worker for the trial; 0 for any
	Together bool   `json:"together,omitempty"` // another shard has recovered, so this trial may run with other trials
}

// IsQuarantined reports whether the shard is in quarantine, which includes its trials.
func (t Trouble) IsQuarantined() bool { return t.Quarantine.Cause != "" }

// IsEmpty reports whether the ledger has neither deaths nor troubles.
func (l Ledger) IsEmpty() bool { return l.Deaths == nil && l.Troubles == nil }

// IsClosed reports whether the death no longer counts against any shard.
func (d Death) IsClosed() bool { return d.Shards == nil }

// OpenDeaths returns the deaths that a shard may have caused, nil if there are none.
func (l Ledger) OpenDeaths() (open []Death) {
	for _, d := range l.Deaths {
		if !d.IsClosed() {
			open = append(open, d)
		}
	}
	return open
}

// Find returns the trouble of a shard, nil if it has none.
func (l Ledger) Find(index int) *Trouble {
	if i := slices.IndexFunc(l.Troubles, func(t Trouble) bool { return t.Index == index }); i >= 0 {
		return &l.Troubles[i]
	}
	return nil
}

// IsQuarantined reports whether a shard is in quarantine, which includes its trials.
func (l Ledger) IsQuarantined(index int) bool {
	t := l.Find(index)
	return t != nil && t.IsQuarantined()
}

// DeathsWith returns the deaths that count against a shard, oldest first.
func (l Ledger) DeathsWith(index int) []Death {
	return slices.DeleteFunc(slices.Clone(l.Deaths), func(d Death) bool { return !d.Shards.Has(index) })
}
