package doctor

import (
	"slices"

	"github.com/kith-go/kith/kithtype"
)

const aboutDNS = "DNS"

// lookups adds the faults of DNS. It returns the views without those that had no address to try.
func (d *diagnosis) lookups(views []view) (rest []view) {
	unanswered := func(v view) bool { return v.Lookup.Failure == failureSilent || v.Lookup.Failure == failureOther }
	if failed := where(views, unanswered); len(failed) > 0 {
		d.add(levelOfLookups(failed), aboutDNS, "%s cannot look up %s: %s; only known addresses work until you repair DNS there (`getent hosts %s`)",
			origins(failed), names(failed, func(v view) string { return v.Lookup.Address }), failed[0].Lookup.Error, failed[0].Lookup.Address)
	}

	// DNS may have no name for a peer that does not run. That is not its fault.
	wrong := where(views, func(v view) bool {
		return v.Lookup.Failure == failureStale || v.Lookup.Failure == failureUnknown && !v.cutOff()
	})
	for _, failed := range byPeer(wrong) {
		v := failed[0]
		d.add(levelOfLookups(failed), aboutDNS, "%s cannot find %s by its host name %s: %s; correct the record, or flush the DNS cache there (`getent hosts %[3]s`)",
			origins(failed), v.Name, v.Lookup.Address, v.Lookup.Error)
	}

	return where(views, func(v view) bool { return !unanswered(v) || v.Control.Failure != failureOther })
}

// levelOfLookups returns the level of failed lookups: a warning while the peers answer all the same.
func levelOfLookups(failed []view) string {
	if slices.ContainsFunc(failed, func(v view) bool { return v.cutOff() || v.Messages.Failure != "" }) {
		return kithtype.LevelProblem
	}
	return kithtype.LevelWarning
}
