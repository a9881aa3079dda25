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
		"one late failure":        {[]Key{{Began: at(27), Failure: &KeyFailure{First: at(1), Began: at(1), Took: 25 * time.Second}}}, fit, false},
		"a short outage is over":  {[]Key{{Began: at(57), Failure: &KeyFailure{First: at(54), Began: at(55)}}}, fit, false},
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

// sampling returns a worker that has given its only key, with the ID 1, to the first of two others.
func sampling(t *testing.T) (*KeyHistory, KeyFacts) {
	fit := Peer{Good: true, Worker: record.Worker{Keys: `"feeds/"`}}
	h, f := new(KeyHistory), KeyFacts{Now: time.Unix(1e9, 0), Count: 8, Others: []Peer{fit, fit}}
	h.Judge(f)

	f.Keys = map[record.KeyID]Key{1: {Failure: &KeyFailure{First: f.Now, Began: f.Now.Add(time.Minute)}}}
	if f.Now = f.Now.Add(time.Minute); !h.Judge(f).Report.Failing {
		t.Fatal("the worker keeps its key")
	}
	f.Keys = nil
	return h, f
}

func TestSampleOutlastsSecondBrokenWorker(t *testing.T) {
	h, f := sampling(t)
	f.Others[0].KeyReport = record.KeyReport{KeysFail: true, Rejected: []record.KeyID{1}}
	if !h.Judge(f).Report.Failing {
		t.Error("the comparison has ended, although one worker has not tried the key")
	}

	f.Others[1].KeysFail = true
	if h.Judge(f).Report.Failing {
		t.Error("the comparison continues, although no worker is left")
	}
}

func TestFailedTrialNeedsLaterProof(t *testing.T) {
	h, f := sampling(t)
	after := func(d time.Duration) KeyVerdict {
		f.Now = f.Now.Add(d)
		return h.Judge(f)
	}
	f.Others[0].Passed = []record.KeyID{1}
	if after(MinKeyProof); after(keyTrialPauses.Min).Report.Trial == 0 {
		t.Fatal("no trial has begun")
	}

	f.Keys = map[record.KeyID]Key{1: {Failure: &KeyFailure{First: f.Now, Began: f.Now}}}
	failed := after(time.Second)
	if f.Keys = nil; failed.Unready || after(time.Second).Unready {
		t.Error("an answer from before the trial has made the node unready")
	}
	if !after(MinKeyProof).Unready {
		t.Error("the node is ready, although the key runs well elsewhere again")
	}
}
