package main

import (
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

func testSystems() (kith, http, etcd, nats *harness.System) {
	return &harness.System{Name: "kith", Embedded: true}, &harness.System{Name: "kith", Path: " over HTTP"},
		&harness.System{Name: "etcd"}, &harness.System{Name: "nats"}
}

// TestFilter: -only selects the cases that the named metrics depend on, and no others.
func TestFilter(t *testing.T) {
	kith, http, etcd, nats := testSystems()
	for _, test := range []struct {
		only       string
		kith, http int
		etcd, nats int
		kills      bool
	}{
		{"", 24, 24, 24, 24, true},
		{"^puts leader c=64$", 1, 0, 1, 1, false},
		{"^puts leader over HTTP c=64$", 0, 1, 1, 1, false},
		{"over HTTP", 0, 24, 24, 24, true},
		{"CPU per 10k puts", 2, 2, 2, 2, false},
		{"leader killed", 0, 0, 0, 0, true},
		{"idle", 0, 0, 0, 0, false},
	} {
		args := []string{"-only", test.only}
		o, err := parse(args)
		if err != nil {
			t.Fatal(err)
		}
		chosen := harness.Filter{Only: o.Only, Paths: []string{kith.Path, http.Path}, Name: harness.RateName}
		count := func(sys *harness.System) (n int) {
			for _, g := range grid {
				for _, callers := range o.callers {
					if chosen.MatchCase(harness.Case{System: sys, Op: string(g.op), Variant: g.at, Callers: callers}) {
						n++
					}
				}
			}
			return n
		}
		if count(kith) != test.kith || count(http) != test.http || count(etcd) != test.etcd || count(nats) != test.nats {
			t.Errorf("%q: %d, %d, %d and %d cells, want %+v", test.only, count(kith), count(http), count(etcd), count(nats), test)
		}
		if got := wantKills(chosen, etcd); got != test.kills {
			t.Errorf("%q: kill etcd: %t", test.only, got)
		}
	}
	rivalsOnly := harness.Filter{Name: harness.RateName}
	if !rivalsOnly.MatchCase(harness.Case{System: etcd, Op: string(puts), Variant: harness.Leader, Callers: 1}) || !wantKills(rivalsOnly, etcd) {
		t.Error("without kith, the other systems are not measured")
	}
}

func TestOptions(t *testing.T) {
	o, err := parse([]string{"-quick", "-kills", "3", "-systems", "kith,etcd"})
	if err != nil {
		t.Fatal(err)
	}
	if o.Kills != 3 || o.Rounds != 1 || o.Window != 500*time.Millisecond || len(o.callers) != 2 || strings.Join(o.Systems, " ") != "kith etcd" {
		t.Errorf("-quick with other flags: %+v", o)
	}
	for _, args := range [][]string{
		{"-only", "("}, {"-systems", "consul"}, {"-time", "0s"}, {"-rounds", "0"}, {"-kills", "-1"}, {"-conns", "0"},
		{"-million", "0"}, {"surplus"}, {"-nonsense"},
	} {
		if _, err := parse(args); err == nil {
			t.Errorf("no error for %q", args)
		}
	}
}
