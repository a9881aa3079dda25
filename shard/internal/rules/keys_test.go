package rules

import (
	"testing"
	"time"

	"github.com/kith-go/kith/shard/internal/record"
)

func TestWhenWorkerComparesKeys(t *testing.T) {
	start := time.Unix(1e9, 0)
	at := func(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }
	failing := Key{Failure: &KeyFailure{First: at(1), Began: at(50)}}
	peer := func(change func(*Peer)) Peer {
		w := Peer{Good: true, Worker: record.Worker{Keys: `"feeds/"`}}
		change(&w)
		return w
	}
	fit := peer(func(*Peer) {})

	for name, test := range map[string]struct {
		keys     []Key
		other    Peer
		compares bool
	}{
		"all keys fail":           {[]Key{failing, failing}, fit, true},
		"one key runs well":       {[]Key{failing, failing, {Began: at(1)}}, fit, false},
		"one key has finished":    {[]Key{failing, failing, {Finished: true}}, fit, false},
		"one key has just begun":  {[]Key{failing, failing, {Began: at(59)}}, fit, true},
		"half have just begun":    {[]Key{failing, {Began: at(59)}}, fit, false},
		"the failure is new":      {[]Key{{Failure: &KeyFailure{First: at(58), Began: at(59)}}}, fit, false},
		"the failure is outdated": {[]Key{{Failure: &KeyFailure{First: at(-9), Began: at(-1)}}}, fit, false},
		"the fault is shared":     {[]Key{failing}, peer(func(w *Peer) { w.KeysFail = true }), false},
		"the other is drained":    {[]Key{failing}, peer(func(w *Peer) { w.Good = false }), false},
		"the other cannot answer": {[]Key{failing}, peer(func(w *Peer) { w.Keys = "" }), false},
	} {
		var h KeyHistory
		f := KeyFacts{Now: start, Count: 8, Others: []Peer{test.other}}
		h.Judge(f)

		f.Now, f.Keys = at(60), make(map[record.KeyID]Key)
		for i, k := range test.keys {
			f.Keys[record.KeyID(i)] = k
		}
		if v := h.Judge(f); v.Report.Failing != test.compares || v.Unready {
			t.Errorf("%s: the verdict is %+v", name, v)
		}
	}
}
