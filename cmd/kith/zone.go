package main

import (
	"fmt"

	"github.com/kith-go/kith/kithtype"
)

// agentZone returns the value of --zone or, if that is empty, of $KITH_ZONE.
func (a *app) agentZone(flag string) (string, error) {
	zone, source := flag, "--zone"
	if zone == "" {
		zone, source = a.getenv("KITH_ZONE"), "$KITH_ZONE"
	}

	if err := kithtype.ValidateZone(zone); err != nil {
		return "", fmt.Errorf("%s: %w", source, err)
	}
	return zone, nil
}
