package operator_test

import (
	"flag"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/kithtest/memnet"
)

// TestSameConfiguration starts machines that all have the same Join and Expect, and no peers file.
// They must form one cluster, and keep it through up to two more procedures.
func TestSameConfiguration(t *testing.T) {
	long.Test(t)
	count := uint64(4)
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "operator.seeds" {
			count = *seeds
		}
	})

	for seed := *from; seed < *from+count; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) { newOperator(t, newExpectSetup(seed), dir, nil).runExpected() })
		})
	}
}

func newExpectSetup(seed uint64) setup {
	d := newDice(seed, 0)
	s := setup{
		seed:       seed,
		source:     pick(d, []source{bySeeds, byService}),
		expect:     pick(d, []int{1, 2, 3, 3, 3, 3, 4}),
		writePeers: d.oneIn(3),
		loss:       pick(d, []float64{0, 0, 0.01}),
		encrypted:  d.oneIn(20),
		hostNames:  d.oneIn(3),
	}
	s.size = s.expect + d.IntN(3)
	return s
}

var expectProcedures = []procedure{
	{"return elsewhere", 2, (*operator).returnElsewhere},
	{"empty beside the cluster", 2, (*operator).emptyBesideCluster},
	{"change addresses", 4, (*operator).changeAddresses},
	{"reuse an address", 1, (*operator).reuseAddress},
	{"take an address", 2, (*operator).takeAddress},
	{"retire all", 1, (*operator).retireAll},
}

func (o *operator) runExpected() {
	o.begin(1, fmt.Sprint("first start with Expect ", o.expect))
	o.formExpected()
	o.settle()

	order := newDice(o.seed, 1)
	for n := range uint64(2) {
		p := pick(order, weighted(expectProcedures))
		if o.begin(2+n, p.name); p.run(o) {
			o.settle()
		}
	}

	o.halt(o.machines...)
	o.cluster.verify(o.t, o.command())
}

// formExpected starts the machines while they crash and DNS changes.
func (o *operator) formExpected() {
	var join []string
	for range o.size {
		m := o.newMachine()
		o.machines, join = append(o.machines, m), append(join, m.controlAddr())
	}
	if join = shuffled(o.dice, join)[:o.expect]; o.source == byService {
		join = []string{fmt.Sprint(service, ":", messagePort+1000)}
	}
	for _, m := range o.machines {
		if m.join = strings.Join(join, ","); !m.writePeers {
			m.file = ""
		}
	}

	// Twice the expected number can form two clusters if DNS divides them: the stated limit.
	if o.source == byService && o.size < 2*o.expect {
		o.varyDNS()
	}
	o.startOneByOne(o.machines)
	o.disturb()
	if o.dice.oneIn(4) {
		o.wait(o.dice.upTo(4 * time.Second))
		o.returnElsewhere()
	}
}

// varyDNS gives each machine its own, changing part of the service's records for some seconds.
func (o *operator) varyDNS() {
	d := o.faultDice
	for _, m := range o.machines {
		host := o.network.Host(m.addr)
		change := func() {
			known := shuffled(d, o.machines)[d.IntN(min(3, o.size)):]
			o.journal.step("fault: DNS of %s has %v", m, known)

			records := make(map[string][]netip.Addr)
			for _, other := range known {
				records[service] = append(records[service], other.addr)
				records[other.host()] = []netip.Addr{other.addr}
			}
			host.SetDNS(memnet.DNS{Names: records})
		}

		change()
		end := time.Second + d.upTo(6*time.Second)
		for range d.IntN(6) {
			o.after(d.upTo(end), change)
		}
		o.after(end, func() { host.SetDNS(memnet.DNS{}) })
	}
}

// returnElsewhere stops all machines, and starts them at new addresses.
func (o *operator) returnElsewhere() bool {
	o.halt(o.machines...)
	for _, m := range o.machines {
		o.relocate(m)
	}
	if !o.hostNames {
		o.joinByService()
	}
	o.startOneByOne(o.machines)
	return true
}

// emptyBesideCluster rebuilds as many machines as the cluster can spare, and adds new ones until the
// expected number is empty. They start while they are cut off from the members.
func (o *operator) emptyBesideCluster() bool {
	// The stated limit: Join must still lead to a member.
	join := o.machines[0].join
	empty := o.expendable(o.expect)
	isSeed := func(m *machine) bool {
		return strings.HasPrefix(join, service) || strings.Contains(join, m.controlAddr())
	}
	if !slices.ContainsFunc(without(o.machines, empty...), isSeed) {
		return false
	}

	o.halt(empty...)
	for len(empty) < o.expect {
		m := o.newMachine()
		o.machines, empty = append(o.machines, m), append(empty, m)
	}
	for _, m := range empty {
		m.disk, m.file, m.join = memdisk.New(), "", join
	}

	o.partitionFor(8*time.Second, empty...)
	o.start(empty...)
	return true
}
