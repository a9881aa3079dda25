package health

import "slices"

var (
	// DNS fails or has a wrong record, and the nodes use addresses that they know.
	dnsFaulty = kind{"dns-faulty", warning, aboutDNS, 0}
	// DNS fails or has a wrong record, and a node cannot be reached.
	dnsBlocks = kind{"dns-blocks", problem, aboutDNS, 0}
)

// lookups reports DNS faults. It returns the remaining views, which had an address to probe.
func (d *diagnosis) lookups(views []view) (rest []view) {
	unanswered := func(v view) bool { return v.Lookup.Failure == FailureSilent || v.Lookup.Failure == FailureOther }
	if failed := where(views, unanswered); len(failed) > 0 {
		d.add(kindOfLookups(failed), "", "%s cannot look up %s",
			origins(failed), names(failed, func(v view) string { return v.Lookup.Address })).
			blame(distinct(failed, view.origin)...).
			because(failed[0].Lookup.Error).
			remedy("only known addresses work until you repair DNS there; test it with").run("getent hosts %s", failed[0].Lookup.Address)
	}

	// DNS may have no record for a peer that is not running. That is not a DNS fault.
	wrong := where(views, func(v view) bool {
		return v.Lookup.Failure == FailureStale || v.Lookup.Failure == FailureUnknown && !v.cutOff()
	})
	for _, failed := range byPeer(wrong) {
		v := failed[0]
		d.add(kindOfLookups(failed), v.Name, "%s cannot find %s by its host name %s", origins(failed), v.Name, v.Lookup.Address).
			because(v.Lookup.Error).
			remedy("correct the record, or flush the DNS cache there; test it with").run("getent hosts %s", v.Lookup.Address)
	}

	return where(views, func(v view) bool { return !unanswered(v) || v.Control.Failure != FailureOther })
}

// kindOfLookups returns the kind of finding for failed lookups. It is only a warning if the peers
// still answer.
func kindOfLookups(failed []view) kind {
	if slices.ContainsFunc(failed, func(v view) bool { return v.cutOff() || v.Messages.Failure != "" }) {
		return dnsBlocks
	}
	return dnsFaulty
}
