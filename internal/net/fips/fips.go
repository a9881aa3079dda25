// Package fips detects Go's strict FIPS 140-3 mode, in which some algorithms of kith would panic.
package fips

import (
	"crypto/fips140"
	"errors"

	"github.com/kith-go/kith/clusterkey"
)

// CheckKey returns an error if the process may not encrypt messages and gossip with key. The zero
// key encrypts nothing, and passes.
func CheckKey(key clusterkey.Key) error {
	if key.IsZero() || !fips140.Enforced() {
		return nil
	}
	return errors.New("GODEBUG=fips140=only forbids algorithms that a cluster key needs, " +
		"X25519 and AES-GCM with explicit nonces; use fips140=on")
}
