package operator_test

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file has the procedures and checks of the seeds whose machines are in zones.

// zonePatterns give the zones of the machines, in the order in which they are bought. A dash is a
// machine without a zone.
var zonePatterns = []string{"abc", "abc", "aaabbcc", "aaabbcc", "aaabc", "aab-c", "ab", "abcdefg"}

var zoneProcedures = []procedure{
	{"drain a zone", 20, (*operator).drainZone},
	{"lose a zone", 20, (*operator).loseZone},
	{"move to another zone", 6, (*operator).changeZone},
}

// zoneOfHost returns the zone of the nth machine, from 1.
func (s setup) zoneOfHost(n int) string {
	if s.zones == "" {
		return ""
	}
	return strings.Trim(string(s.zones[(n-1)%len(s.zones)]), "-")
}

// pickZone returns the machines of a random zone, or a machine without one, and the others.
func (o *operator) pickZone() (inside, others []*machine) {
	one := pick(o.dice, o.machines)
	inside = slices.DeleteFunc(slices.Clone(o.machines), func(m *machine) bool { return !failTogether(m, one) })
	return inside, without(o.machines, inside...)
}

func failTogether(a, b *machine) bool { return a == b || a.zone != "" && a.zone == b.zone }

// drainZone stops the machines of a zone for maintenance, one after the other, and starts them again.
func (o *operator) drainZone() bool {
	inside, others := o.pickZone()
	if !survivesAnyZone(o.voters) {
		return false
	}

	o.disturb(inside...)
	for _, m := range inside {
		o.stop(m)
		o.expectService(others...)
		o.hesitate()
	}
	o.startOneByOne(inside)
	return true
}

// loseZone cuts the power of a zone, for a moment or until its voters are replaced.
func (o *operator) loseZone() bool {
	inside, others := o.pickZone()
	if !survivesAnyZone(o.voters) {
		return false
	}

	o.disturb(others...)
	o.halt(inside...)
	o.expectService(others...)
	o.wait(o.dice.upTo(15 * time.Second))
	o.await("the other zones serve", func() error { return o.serves(others...) })
	o.startOneByOne(inside)
	return true
}

// changeZone restarts a machine in the zone of another one.
func (o *operator) changeZone() bool {
	m, zone := pick(o.dice, o.machines), pick(o.dice, o.machines).zone
	if m.zone == zone {
		return false
	}

	o.disturb(m)
	o.stopSomehow(m)
	o.journal.step("%s moves from zone %q to %q", m, m.zone, zone)
	m.zone = zone
	o.start(m)
	return true
}

// survivesAnyZone reports whether the loss of any one zone leaves a majority of these voters.
func survivesAnyZone(voters []*machine) bool {
	return len(voters) > 0 && !slices.ContainsFunc(voters, func(lost *machine) bool {
		left := slices.DeleteFunc(slices.Clone(voters), func(m *machine) bool { return failTogether(m, lost) })
		return 2*len(left) <= len(voters)
	})
}

// canSurviveAnyZone reports whether n more of the machines make such voters of the chosen ones.
func canSurviveAnyZone(chosen, machines []*machine, n int) bool {
	if n == 0 {
		return survivesAnyZone(chosen)
	}
	for i, m := range machines {
		if canSurviveAnyZone(append(slices.Clip(chosen), m), machines[i+1:], n-1) {
			return true
		}
	}
	return false
}

// wantedVoters returns how many machines should vote.
func (o *operator) wantedVoters() int {
	most := min(5, len(o.machines)-1+len(o.machines)%2)
	if most == 5 && !canSurviveAnyZone(nil, o.machines, 5) && canSurviveAnyZone(nil, o.machines, 3) {
		return 3
	}
	return most
}

// checkSpread returns nil if the voters survive the loss of any zone, or no others would.
func (o *operator) checkSpread() error {
	if survivesAnyZone(o.voters) || !canSurviveAnyZone(nil, o.machines, len(o.voters)) {
		return nil
	}

	var zones []string
	for _, m := range o.voters {
		zones = append(zones, m.zone)
	}
	return fmt.Errorf("the voters %v are in the zones %q, although they could be spread", o.voters, zones)
}
