package peers

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/kith-go/kith/kithtype"
)

// Releases up to 0.4.0 accept any value of the key "zone", and keep it among the unknown keys. Their
// lists must stay valid, and an entry that passes through this release must come back as the same
// text, or those releases would mistake it for an edit. So the key stays in Peer.extra, where it was
// read, and a value that is not a valid zone causes only a warning.

const zoneKey = "zone"

func isZoneMember(m member) bool { return strings.EqualFold(m.key, zoneKey) }

// decodeZone returns the zone that a JSON value names, or "" and the reason.
func decodeZone(value json.RawMessage) (string, error) {
	var zone string
	if json.Unmarshal(value, &zone) != nil {
		return "", errors.New("expected a string, in quotes")
	}
	if err := kithtype.ValidateZone(zone); err != nil {
		return "", err
	}
	return zone, nil
}

// zoneAsRead returns the zone with which the peer was read.
func (p *Peer) zoneAsRead() (zone string) {
	if i := slices.IndexFunc(p.extra, isZoneMember); i >= 0 {
		zone, _ = decodeZone(p.extra[i].value) // Warnings has the reason
	}
	return zone
}

// members returns the unknown keys and the current zone. The result must not be changed.
func (p *Peer) members() []member {
	if p.Zone == p.zoneAsRead() {
		return p.extra
	}

	members := slices.DeleteFunc(slices.Clone(p.extra), isZoneMember)
	if p.Zone != "" {
		value, _ := marshal(p.Zone) // cannot fail for a string
		members = append(members, member{zoneKey, value})
	}
	return members
}

// zoneWarning explains why a key that looks like "zone" does not set a zone. The problem is "" for a
// valid zone. ok is false for unrelated keys.
func zoneWarning(m member) (problem, hint string, ok bool) {
	if !isZoneMember(m) {
		short := len(m.key) <= 2*len(zoneKey) // bounds the work
		return "unknown key", `did you mean "zone"?`, short && isTypo(zoneKey, simplify(m.key))
	}

	if _, err := decodeZone(m.value); err != nil {
		return err.Error(), "until then this entry sets no zone", true
	}
	return "", "", true
}
