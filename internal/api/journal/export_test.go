package journal

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// TestRequestsStayReadable: the file is stored data, and never changes. An export and an import
// write the same again.
func TestRequestsStayReadable(t *testing.T) {
	data, err := os.ReadFile("testdata/requests.txt")
	if err != nil {
		t.Fatal(err)
	}
	entries := entriesOf(string(data))
	c, err := goldenKeys.parse(entries)
	if err != nil {
		t.Fatal(err)
	}

	apply := Apply[cart, order](func(c *cart, o order) Result { (*c)[o.Item] += o.N; return ResultOf((*c)[o.Item]) })
	l, err := apply.load(goldenKeys, c, new(Hangs))
	if r := newRequests(Retention{}, l.receipts, time.Now()); err != nil || r.forgotten != 5 || string(r.byID["a b"][0].result) != "3" || string(r.byID["c"][0].result) != "6" {
		t.Errorf("got %+v, %v", r, err)
	}

	f := File{Count: 16}
	f.fill(goldenKeys, entries)
	text, _ := json.MarshalIndent(f, "", "\t")
	if f, err = ParseFile(text); err != nil {
		t.Fatal(err)
	}
	if snapshot, records, _ := f.encode(maxValue); !bytes.Equal(snapshot, c.snapshot) || !bytes.Equal(records[0], c.records[0]) {
		t.Errorf("the import writes %q and %q", snapshot, records)
	}
}

// TestExportOfPatches: after a damaged record, the file has the state before it, and the records since.
func TestExportOfPatches(t *testing.T) {
	var f File
	f.fill(goldenKeys, entriesOf(goldenPatches(t)))
	if string(f.Snapshot.Value) != `{"apple":5,"plum":4}` || len(f.Events) != 0 || len(f.Results) != 2 || f.Damage != "" {
		t.Errorf("got %+v", f)
	}

	f = File{}
	f.fill(goldenKeys, entriesOf(strings.Replace(goldenPatches(t), `plum":4`, `plum":5`, 1)))
	if string(f.Snapshot.Value) != `{"apple":5,"pear":2}` || len(f.Events) != 1 || f.Events[0].Damaged == "" || !strings.Contains(f.Damage, "events/0000000001") {
		t.Errorf("got %+v", f)
	}
}

const smallFile = `{"set": "s", "count": 2, "index": 1, "snapshot": {"value": {"a": 1, "A": 2}}, "events": [{"value": null}]}`

func TestParseFile(t *testing.T) {
	for _, c := range []struct{ old, new, want string }{
		{"", "", "<nil>"},
		{`"events"`, `"event"`, `"events" is missing`},
		{`[{"value": null}]`, `null`, `"events" is missing`},
		{`"index": 1`, `"index": 2`, "line 1: a set of 2 shards has no index 2"},
		{`"index": 1`, `"index": 1, "damage": "x"`, "check that it is complete"},
		{`"value": null`, ``, `event 1: the field "value" is missing`},
		{`"value": null`, `"Item": "pear"`, `unknown field "Item"`},
		{`"value": null`, `"damaged": "{"`, "event 1: it is damaged"},
		{`null`, `1, "request_id": "a\tb"`, "event 1: kith: invalid: a request ID"},
		{`null}`, "1},\n{\"value\": 2,\n\"time_ms\": \"5\"}", `line 3: event 2: the field "time_ms" cannot be a JSON string`},
		{`null}`, "1},\n\n7", "line 3: event 2 must be an object"},
		{`"count": 2`, "\n\"count\": 2.5", `line 2: the file: the field "count"`},
		{`}]`, `},]`, "comma"},
	} {
		if _, err := ParseFile([]byte(strings.Replace(smallFile, c.old, c.new, 1))); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("with %s: got %v, want %s", c.new, err, c.want)
		}
	}
}

func FuzzParseFile(f *testing.F) {
	f.Add([]byte(smallFile))

	f.Fuzz(func(t *testing.T, text []byte) {
		file, err := ParseFile(text)
		if err != nil {
			return
		}
		snapshot, records, _ := file.encode(64)
		if _, receipts, err := cutReceipts(snapshot); err != nil || len(receipts) != len(file.Results) || len(eventsOf(records)) != len(file.Events) {
			t.Errorf("it is stored as %q and %q: %v", snapshot, records, err)
		}
	})
}
