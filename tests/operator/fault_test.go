package operator_test

import (
	"net/netip"
	"slices"
	"time"
)

// event is a fault, or the end of one.
type event struct {
	at time.Time
	do func()
}

func (o *operator) after(d time.Duration, do func()) {
	o.events = append(o.events, event{time.Now().Add(d), do})
	slices.SortStableFunc(o.events, func(a, b event) int { return a.at.Compare(b.at) })
}

func (o *operator) runEvents() {
	for len(o.events) > 0 && !o.events[0].at.After(time.Now()) {
		e := o.events[0]
		o.events = o.events[1:]
		e.do()
	}
}

// endFaults waits until all faults have happened and ended.
func (o *operator) endFaults() {
	for len(o.events) > 0 {
		o.pass(tick, nil)
	}
}

// disturb schedules a few faults for the next seconds if the procedure has faults. They prefer the
// machines that the operator works on. No fault destroys a disk.
func (o *operator) disturb(busy ...*machine) {
	if !o.disturbed {
		return
	}

	d := o.faultDice
	for range 1 + d.IntN(3) {
		delay := d.upTo(pick(d, []time.Duration{50 * time.Millisecond, time.Second, 5 * time.Second}))
		o.after(delay, func() {
			victim := pick(d, o.machines)
			leader, _ := o.leader()
			switch n := d.IntN(3); {
			case n == 0 && len(busy) > 0:
				victim = pick(d, busy)
			case n == 1 && leader != nil:
				victim = leader
			case n == 2 && len(o.observers) > 0 && d.oneIn(2):
				victim = pick(d, o.observers)
			}
			o.fault(victim, d.upTo(6*time.Second))
		})
	}
}

// fault begins a random fault, and schedules its end.
func (o *operator) fault(victim *machine, duration time.Duration) {
	d := o.faultDice
	other := pick(d, o.machines)
	duration = duration.Round(time.Millisecond)

	switch d.IntN(8) {
	case 0, 1:
		o.crashFor(duration, pick(d, endings), victim)
	case 2:
		o.crashFor(duration, powerOff, o.machines...)
	case 3:
		o.journal.step("fault: %s is paused for %v", victim, duration)
		host := o.network.Host(victim.addr)
		host.Pause()
		o.after(duration, host.Resume)
	case 4:
		o.journal.step("fault: nothing gets from %s to %s for %v", victim, other, duration)
		o.network.Cut(victim.addr, other.addr)
		o.after(duration, o.network.Heal)
	case 5, 6:
		o.partitionFor(duration, victim)
	case 7:
		o.partitionFor(duration, victim, other)
	}
}

func (o *operator) crashFor(duration time.Duration, how ending, machines ...*machine) {
	o.journal.step("fault: %s of %v for %v", how, machines, duration)
	o.crash(how, machines...)
	for _, m := range machines {
		m.notBefore = time.Now().Add(duration)
	}
	o.after(duration, func() {}) // endFaults waits for it
}

// partitionFor cuts these machines off from all others.
func (o *operator) partitionFor(duration time.Duration, machines ...*machine) {
	o.journal.step("fault: %v cut off for %v", machines, duration)

	var inside, outside []netip.Addr
	for _, m := range o.all {
		if slices.Contains(machines, m) {
			inside = append(inside, m.addr)
		} else {
			outside = append(outside, m.addr)
		}
	}
	o.network.Partition(inside, outside)
	o.after(duration, o.network.Heal)
}
