package main

import (
	"fmt"

	"github.com/kith-go/kith/bench/harness"
)

// The variants of cases.
const (
	plain     harness.Variant = "plain"
	encrypted harness.Variant = "encrypted"
)

// The operations.
const (
	requests      = "requests"
	requests64KiB = "requests of 64 KiB"
	requests1MiB  = "requests of 1 MiB"
	publications  = "publications 1 to 8"
)

// sizes lists the size of message bodies for each operation, in bytes.
var sizes = map[string]int{requests: 128, requests64KiB: 64 << 10, requests1MiB: 1 << 20, publications: 128,
	socketRequests: 128, socketPublications: 128}

func isPublishing(op string) bool { return op == publications || op == socketPublications }

// caseGroup is a set of cases that differ only in the system and the number of callers.
type caseGroup struct {
	op      string
	at      harness.Variant
	callers []int
}

func grid(o *options) []caseGroup {
	many, few := []int{1, 64, 512}, []int{1, 8}
	if o.Quick {
		many, few = []int{1, 64}, []int{1}
	}
	return append([]caseGroup{
		{requests, plain, many},
		{requests64KiB, plain, few},
		{requests1MiB, plain, few},
		{publications, plain, []int{1}},
		{requests, encrypted, many},
		{requests64KiB, encrypted, few},
		{requests1MiB, encrypted, few},
		{publications, encrypted, []int{1}},
	}, socketGrid(o)...)
}

// rateName returns names such as "requests c=64" and "encrypted requests c=64".
func rateName(m harness.Case, _ string) string {
	name := m.Op
	if !isPublishing(m.Op) {
		name = fmt.Sprintf("%s c=%d", m.Op, m.Callers)
	}
	if m.Variant == encrypted {
		return "encrypted " + name
	}
	return name
}

// match reports whether a metric is selected.
func (o *options) match(name string) bool { return harness.Filter{Only: o.Only}.Match(name) }

// wanted reports whether a selected metric depends on this case.
func (b *bench) wanted(m harness.Case) bool {
	name := rateName(m, "")
	if m.System.IsKith() {
		if b.match(name) {
			return true
		}
		for _, rival := range b.systems {
			if !rival.IsKith() && b.wantedVersus(m, rival) {
				return true
			}
		}
		return false
	}
	return b.match(name) || b.wantedVersus(m, m.System)
}

// wantedVersus reports whether a selected metric compares this case of kith with rival.
func (b *bench) wantedVersus(m harness.Case, rival *harness.System) bool {
	name := harness.PerRivalName(rateName(m, ""), rival)
	return b.match(name) || m.Callers == harness.CPUCallers && b.match(harness.CPUName(name))
}
