package peers

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

const zonelessEntry = `{"pid":1,"name":"alpha","ip_address":"10.0.0.1","port":1`

func listWithKeys(t *testing.T, keys string) *Peers {
	t.Helper()

	list := new(Peers)
	if err := json.Unmarshal([]byte(`{"replicas":[`+zonelessEntry+keys+`}]}`), list); err != nil {
		t.Fatal(err)
	}
	return list
}

// Earlier releases accept all these entries, and write them back as they are.
func TestZoneInFile(t *testing.T) {
	for _, c := range []struct{ keys, zone, warning string }{
		{keys: ``},
		{keys: `,"zone":""`},
		{keys: `,"zone":null`},
		{keys: `,"zone":"eu-west-1a"`, zone: "eu-west-1a"},
		{keys: `,"Zone":"1"`, zone: "1"},
		{keys: `,"rack":7,"zone":"a"`, zone: "a", warning: "rack: unknown key"},
		{keys: `,"zone":1`, warning: "zone: expected a string"},
		{keys: `,"zone":"eu west"`, warning: `"eu west" contains ' '`},
		{keys: `,"zone":"-a"`, warning: `begins with '-'`},
		{keys: `,"zone":"` + strings.Repeat("a", 64) + `"`, warning: "64 bytes long"},
		{keys: `,"zones":"a"`, warning: `did you mean "zone"?`},
	} {
		list := listWithKeys(t, c.keys)
		if err := list.Validate(); err != nil || list.Peers[0].Zone != c.zone {
			t.Errorf("%s: zone %q, error %v; want zone %q", c.keys, list.Peers[0].Zone, err, c.zone)
		}

		switch got := list.Warnings(); {
		case c.warning == "" && len(got) == 0:
		case c.warning == "" || len(got) != 1 || !strings.Contains(got[0].String(), c.warning):
			t.Errorf("%s: warnings %v, want %q", c.keys, got, c.warning)
		}

		if text, _ := json.Marshal(list.Peers[0]); string(text) != zonelessEntry+c.keys+"}" {
			t.Errorf("%s was written as %s", c.keys, text)
		}
	}
}

func TestEditZone(t *testing.T) {
	for _, c := range []struct{ keys, zone, want, diff string }{
		{``, "a", `,"zone":"a"`, "zone - → a"},
		{`,"zone":"a"`, "b", `,"zone":"b"`, "zone a → b"},
		{`,"zone":"a"`, "", ``, "zone a → -"},
		{`,"zone":1`, "a", `,"zone":"a"`, "zone 1 → a"},
	} {
		before := listWithKeys(t, c.keys)
		after := before.Clone()
		if err := after.Update("alpha", func(p *Peer) { p.Zone = c.zone }); err != nil {
			t.Fatal(err)
		}

		if text, _ := json.Marshal(after.Peers[0]); string(text) != zonelessEntry+c.want+"}" {
			t.Errorf("%s with zone %q was written as %s", c.keys, c.zone, text)
		}
		diff := before.Diff(after)
		if !strings.HasSuffix(diff.String(), c.diff) || !slices.Equal(diff.Changed[0].Fields, []string{"zone"}) {
			t.Errorf("%s with zone %q: the difference is %q, want %q", c.keys, c.zone, diff, c.diff)
		}
	}

	err := listWithKeys(t, "").Update("alpha", func(p *Peer) { p.Zone = "a/b" })
	if err == nil || !strings.Contains(err.Error(), `zone: "a/b" contains '/'`) {
		t.Errorf("an invalid zone: %v", err)
	}
}
