package record

import (
	"slices"
	"time"
)

// Ledger is what the planners remember of the shards. It is part of the plan, and never modified.
type Ledger struct {
	Deaths   []Death   `json:"deaths,omitempty"` // oldest first
	Troubles []Trouble `json:"troubles,omitempty"`
}

// Death is the loss of a worker. It is open while any of its shards may have caused it. After that
// it has no Shards, and only shows how often workers die for other reasons.
type Death struct {
	Run    uint64        `json:"run"`
	Node   string        `json:"node"`
	At     Instant       `json:"at"`
	Shards Bitmap        `json:"shards"`
	Lasted time.Duration `json:"lasted,omitempty"` // at most, since they had started

	Suspects int  `json:"suspects,omitempty"` // how many of them were suspects afterwards
	Proven   bool `json:"proven,omitempty"`   // one was the only suspect, before and afterwards
}

// Trouble is a shard that has failed or is in quarantine, until it runs well.
type Trouble struct {
	Index  int           `json:"index"`
	Began  Instant       `json:"began"`
	Runs   []uint64      `json:"runs,omitempty"`   // the first two workers on which it has failed
	Lasted time.Duration `json:"lasted,omitempty"` // its longest attempt that had loaded

	Compared Instant `json:"compared,omitempty"` // since when others are known to start well
	Strikes  int     `json:"strikes,omitempty"`  // its failures since then
	Last     Instant `json:"last,omitempty"`     // when the last of these had begun

	Quarantine Quarantine `json:"quarantine,omitzero"`
}

// Quarantine is zero for a shard that is not in quarantine.
type Quarantine struct {
	Cause    string  `json:"cause"`
	Kills    int     `json:"kills,omitempty"` // the pauses in a row that a death has caused
	Revision uint64  `json:"revision"`        // at which the pause has begun
	Due      Instant `json:"due"`             // when it ends
	Trial    Instant `json:"trial,omitempty"` // since when it is tried; 0 in the pause

	// These are for a shard that has killed no worker.
	Newest   uint64 `json:"newest,omitempty"`   // a worker with a higher Run may have the fix
	On       uint64 `json:"on,omitempty"`       // the Run of the worker for the trial; 0 for any
	Together bool   `json:"together,omitempty"` // another shard has recovered, so the trial need not be alone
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
