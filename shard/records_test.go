package shard

import (
	"reflect"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/raft/state"
)

// Nodes of other releases read and write these formats.
const (
	goldenWorker = `{"node":"alpha","client":"c1","count":2,"weight":3,"leaving":true}` + "\n" +
		`{"revision":9,"time":1500,"workers":[{"id":4,"node":"alpha"}],"owners":[0,0],"successors":[-1,-1],"moves":2,"cause":"alpha has joined"}`
	goldenReport = `{"node":"alpha","count":2,"weight":1,"leaving":true,"stays":true,"reports":true,"max":5,"min":3,` +
		`"serves":true,"handles":true,"load":16,"late":true,"failing":true,"trial":2,"failed":"AgE=","error":"no",` +
		`"unreached":["bravo"],"isolated":true,"blocked":"why"}` + "\n" +
		`{"revision":0,"time":0,"workers":[{"id":4,"node":"alpha","standing":"failing","trial":2,"tries":1},{"id":0,"node":""}],` +
		`"owners":[1,0],"successors":[-1,-1],"moves":0,"cause":""}`
	goldenLedger = `{"node":"alpha","count":2,"weight":1,"recent":[{"index":1,"began":5,"lasted":6}],"slow":"AQ==","took":{"1":7},` +
		`"compares":true,"run":3,"resumes":true,"loads":true,"untried":true,"apart":true}` + "\n" +
		`{"revision":0,"time":0,"workers":[{"id":4,"node":"alpha","standing":"untried","run":3,"suspected":8}],` +
		`"owners":[0,0],"successors":[-1,-1],"moves":0,"cause":"","ledger":{` +
		`"deaths":[{"run":2,"node":"bravo","at":9,"shards":"AQ==","lasted":1,"suspects":1,"proven":true}],` +
		`"troubles":[{"index":1,"began":5,"runs":[3],"lasted":6,"compared":7,"strikes":3,"last":8,` +
		`"quarantine":{"cause":"why","kills":1,"revision":2,"due":3,"trial":4}}]},"apart":"Aw=="}`
	goldenOwner = `{"since":1500,"draining":2500}`
	goldenCall  = "\x40\x00\x01\x02\x00\x00\x00\x03keybody"
)

func TestFormats(t *testing.T) {
	w := workerRecord{Node: "alpha", Client: "c1", Count: 2, Weight: 3, Leaving: true}
	p := &plan{
		Revision:   9,
		Time:       1500,
		Workers:    []planWorker{{ID: 4, Node: "alpha"}},
		Owners:     []int{0, 0},
		Successors: []int{none, none},
		Moves:      2,
		Cause:      "alpha has joined",
	}

	for got, want := range map[string]string{
		string(encodeWorker(w, p)):                                     goldenWorker,
		string(encode(ownerRecord{Since: 1500, Draining: 2500})):       goldenOwner,
		string(encodeCall(address{16384, 258}, "key", []byte("body"))): goldenCall,
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	later := &state.Slot{Data: []byte(strings.ReplaceAll(goldenWorker, "{", `{"new":1,`))}
	if !reflect.DeepEqual(decodeWorker(later), w) || !reflect.DeepEqual(decodePlan(later, 2), p) {
		t.Errorf("decoded %+v and %+v", decodeWorker(later), decodePlan(later, 2))
	}
}

func TestFormatOfReports(t *testing.T) {
	slot := &state.Slot{Data: []byte(goldenReport)}
	w, p := decodeWorker(slot), decodePlan(slot, 2)
	if owner, _ := p.of(0); w.Leaving || !w.Failed.has(1) || !w.Failed.has(8) || w.Failed.has(0) || w.Failed.has(99) || owner != 0 {
		t.Errorf("decoded %+v and %+v", w, p)
	}

	w.Leaving = true
	if got := string(encodeWorker(w, p)); got != goldenReport {
		t.Errorf("got %s", got)
	}
}

func TestFormatOfLedger(t *testing.T) {
	slot := &state.Slot{Data: []byte(goldenLedger)}
	if got := string(encodeWorker(decodeWorker(slot), decodePlan(slot, 2))); got != goldenLedger {
		t.Errorf("got %s", got)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(goldenLedger))
	f.Add([]byte(strings.ReplaceAll(goldenLedger, `"index":1`, `"index":2`)))
	f.Add([]byte(goldenWorker))
	f.Add([]byte(goldenReport))
	f.Add([]byte(goldenCall))
	f.Add([]byte(strings.Replace(goldenWorker, "[0,0]", "[0,1]", 1)))
	f.Add([]byte(strings.Replace(goldenWorker, "[-1,-1]", "[-2,0]", 1)))
	f.Add([]byte(strings.Replace(goldenWorker, `"weight":3`, `"weight":0`, 1)))

	f.Fuzz(func(t *testing.T, data []byte) {
		slot := &state.Slot{Data: data}
		decodePlan(slot, 2).of(0)
		decodePlan(slot, 2).of(1)
		if p := decodePlan(slot, 2); p != nil {
			(&Status{Shards: make([]Info, 2)}).addLedger(p, 0)
		}

		if w := decodeWorker(slot); w.Count != 0 && w.Weight < 1 {
			t.Errorf("accepted %+v", w)
		}
		if to, key, body, err := decodeCall(data); err == nil && string(encodeCall(to, key, body)) != string(data) {
			t.Errorf("decoded %v, %q, %q", to, key, body)
		}
	})
}
