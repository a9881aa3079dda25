package health

import (
	"slices"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/service"
)

var (
	// Instances of a service fail their checks.
	instanceWithdrawn = kind{"instance-withdrawn", warning, aboutServices, 0}
)

// services reports the services that have withdrawn instances. Instances that clients have
// registered do not appear in any node's status.
func (d *diagnosis) services(views []service.View) {
	for _, view := range views {
		withdrawn := slices.DeleteFunc(slices.Clone(view.Withdrawn), func(i service.Instance) bool { return i.Address == "" })
		if len(withdrawn) == 0 {
			continue
		}

		all := phrase.Count(len(view.Instances)+len(withdrawn), "instance")
		d.add(instanceWithdrawn, "", "%s has %s, of which %d withdrew, such as %s", view.Name, all, len(withdrawn), withdrawn[0].Address).
			of(view.Name).
			because(withdrawn[0].Reason).
			remedy("list them with").run("kith services %s", phrase.Operands(view.Name))
	}
}
