package kithtype

import "fmt"

const (
	// MaxZoneLen is the longest name of a zone, in bytes. Kubernetes has the same limit for labels.
	MaxZoneLen = 63
	// ZoneTag is the tag that names the zone of a node if no other setting gives the node a zone.
	ZoneTag = "zone"
)

// ValidateZone returns an error unless zone is the name of a zone, or empty for no zone. A name has
// at most [MaxZoneLen] letters, digits, dots, dashes and underscores, and begins with a letter or a
// digit. Names that differ in case are different zones.
func ValidateZone(zone string) error {
	if len(zone) > MaxZoneLen {
		return fmt.Errorf("%.20q... is %d bytes long: use at most %d", zone, len(zone), MaxZoneLen)
	}

	for i, r := range zone {
		switch {
		case 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z', '0' <= r && r <= '9':
		case r != '.' && r != '-' && r != '_':
			return fmt.Errorf("%q contains %q: use letters, digits, dot, dash and underscore", zone, r)
		case i == 0:
			return fmt.Errorf("%q begins with %q: begin with a letter or a digit", zone, r)
		}
	}
	return nil
}
