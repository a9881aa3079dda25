package state

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// TestBootstrap: Bootstrap copies and sorts the cluster, and refuses invalid ones.
func TestBootstrap(t *testing.T) {
	given := cluster()
	given.Members[0], given.Members[2] = given.Members[2], given.Members[0]
	m, err := Bootstrap(given, 7, 3)
	if err != nil {
		t.Fatal(err)
	}
	want := cluster()
	if !proto.Equal(m.Cluster(), want) || m.Index() != 7 || m.Term() != 3 || m.Revision() != 0 || m.Time() != 0 {
		t.Errorf("bootstrapped: %v, index %d, term %d", m.Cluster(), m.Index(), m.Term())
	}
	if given.Members[0].Name != "charlie" {
		t.Error("Bootstrap changed its argument")
	}
	for name, spoil := range map[string]func(c *statepb.Cluster){
		"no ID":             func(c *statepb.Cluster) { c.Id = "" },
		"future feature":    func(c *statepb.Cluster) { c.Feature = Feature + 1 },
		"member 0":          func(c *statepb.Cluster) { c.Members[0].RaftId = 0 },
		"member twice":      func(c *statepb.Cluster) { c.Members[0].RaftId = 2 },
		"no name":           func(c *statepb.Cluster) { c.Members[0].Name = "" },
		"name not UTF-8":    func(c *statepb.Cluster) { c.Members[0].Name = "\xff" },
		"a used ID is next": func(c *statepb.Cluster) { c.NextMember = 3 },
		"no configuration":  func(c *statepb.Cluster) { c.Configuration = nil },
		"no voters":         func(c *statepb.Cluster) { c.Configuration.Voters = nil },
		"unknown voter":     func(c *statepb.Cluster) { c.Configuration.Voters = []uint64{1, 7} },
		"voter twice":       func(c *statepb.Cluster) { c.Configuration.Voters = []uint64{1, 1} },
		"peer twice":        func(c *statepb.Cluster) { c.Peers[1].Name = "alpha" },
		"invalid limits":    func(c *statepb.Cluster) { c.Limits = &statepb.Limits{KeyBytes: 1 << 40} },
		"a huge peers list": func(c *statepb.Cluster) { c.Peers[0].Entry = make([]byte, maxPart/2) },
		"too many members": func(c *statepb.Cluster) {
			c.Members = nil
			for i := range uint64(maxMembers + 1) {
				c.Members = append(c.Members, &statepb.Member{RaftId: i + 1, Name: strings.Repeat("x", int(i)+1)})
			}
		},
	} {
		c := cluster()
		spoil(c)
		if _, err := Bootstrap(c, 1, 1); err == nil {
			t.Errorf("%s: bootstrapped", name)
		}
	}
	if _, err := Bootstrap(nil, 1, 1); err == nil {
		t.Error("bootstrapped without a cluster")
	}
}

// TestLimits: zeros mean the defaults, and values out of range are refused (S9).
func TestLimits(t *testing.T) {
	f := newFeed(t)
	for _, limit := range limits {
		if got := *limit.field(f.m.Limits()); got != limit.defaultValue {
			t.Errorf("%s is %d by default, want %d", limit.name, got, limit.defaultValue)
		}
	}
	for _, limit := range limits {
		for _, ok := range []uint64{limit.min, limit.max} {
			l := &statepb.Limits{MinTtlMs: 1, MaxTtlMs: maxTTL}
			*limit.field(l) = ok
			f.ok(setLimits(l))
			if got := *limit.field(f.m.Limits()); got != ok {
				t.Errorf("%s was set to %d and is %d", limit.name, ok, got)
			}
			f.restart()
			if got := *limit.field(f.m.Limits()); got != ok {
				t.Errorf("%s was set to %d and is restored as %d", limit.name, ok, got)
			}
		}
		l := &statepb.Limits{}
		*limit.field(l) = limit.max + 1
		if r := f.want(statepb.Result_INVALID, setLimits(l)); !strings.Contains(r.Detail, limit.name) {
			t.Errorf("the answer does not name %s: %s", limit.name, r.Detail)
		}
		if limit.min > 1 {
			*limit.field(l) = limit.min - 1
			f.want(statepb.Result_INVALID, setLimits(l))
		}
	}
	f.want(statepb.Result_INVALID, setLimits(&statepb.Limits{MinTtlMs: 10, MaxTtlMs: 9}))
	f.ok(setLimits(nil))
	if f.m.Limits().KeyBytes != 1024 {
		t.Errorf("want the defaults again, got %v", f.m.Limits())
	}
	if fields := (&statepb.Limits{}).ProtoReflect().Descriptor().Fields().Len(); fields != len(limits) {
		t.Errorf("there are %d limits, %d of them have a range", fields, len(limits))
	}
}

// TestRaiseFeature: the level only grows.
func TestRaiseFeature(t *testing.T) {
	c := cluster()
	c.Feature = 0
	m, err := Bootstrap(c, 1, 1)
	if err != nil {
		t.Fatal(err)
	}
	f := &feed{t: t, m: m, term: 1}
	f.proposer = f.register(1, 1).Revision
	f.ok(raiseFeature(Feature))
	f.ok(raiseFeature(0))
	if f.m.Cluster().Feature != Feature || f.m.Revision() != 1 {
		t.Errorf("feature %d, revision %d", f.m.Cluster().Feature, f.m.Revision())
	}
}

// TestEvents: the number of remembered events is limited.
func TestEvents(t *testing.T) {
	f := newFeed(t)
	f.ok(setLimits(&statepb.Limits{Events: 3, KeyBytes: 64}))
	first := f.ok(fireIf("a", 0)).Revision
	f.want(statepb.Result_CONDITION_FAILED, fireIf("a", first+1))
	f.want(statepb.Result_CONDITION_FAILED, fireIf("never", 1))
	second := f.ok(fireIf("a", first)).Revision
	if c := f.last.Changes; len(c) != 1 || c[0].Kind != statepb.Change_FIRE || c[0].Previous != first || c[0].Revision != second || c[0].Name != "a" {
		t.Errorf("changes: %+v", c)
	}
	f.want(statepb.Result_INVALID, fireIf("", 0))
	f.want(statepb.Result_TOO_LARGE, fireIf(strings.Repeat("x", 65), 0))
	f.ok(fireIf("b", 0))
	f.ok(fireIf("c", 0))
	f.restart()
	f.ok(fireIf("a", 0))
	f.ok(fireIf("d", 0)) // b was fired longest ago
	size := f.m.Size()
	f.ok(fireIf("e", 0)) // c
	if f.m.Event("b") != 0 || f.m.Event("c") != 0 || f.m.Event("a") == 0 || f.m.Event("e") != f.m.Revision() || f.m.Size() != size {
		t.Errorf("a %d, b %d, c %d, e %d; size %d, was %d", f.m.Event("a"), f.m.Event("b"), f.m.Event("c"), f.m.Event("e"), f.m.Size(), size)
	}
}

// TestSetRefusalsForged: the setting is in snapshots (S12).
func TestSetRefusalsForged(t *testing.T) {
	f := newFeed(t)
	for _, forged := range []bool{false, true, true, false} {
		f.ok(setRefusalsForged(forged))
		f.restart()
		if got := f.m.Cluster().RefusalsForged; got != forged {
			t.Errorf("set to %v, restored as %v", forged, got)
		}
	}
}
