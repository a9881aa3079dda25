package link

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
)

// A node below OldestFeature is refused in both directions, and never with the code that halts it.
func TestOldReleaseIsRefused(t *testing.T) {
	old, _ := open(t, "old", func(c *Config) { c.Feature = 5 })
	previous, _ := open(t, "previous", func(c *Config) { c.Feature = 6 })
	current, _ := open(t, "current", func(c *Config) { c.Feature, c.OldestFeature = 7, 6 })

	dial := func(from, to *Link) error {
		conn, _, err := from.Dial(t.Context(), Call{Addr: to.Addr().String(), Purpose: Gossip})
		if err == nil {
			conn.Close()
		}
		return err
	}

	if err := errors.Join(dial(previous, current), dial(current, previous)); err != nil {
		t.Errorf("the previous release: %v", err)
	}
	if r, ok := errors.AsType[*Refusal](dial(old, current)); !ok || r.Code != CodeVersion || !strings.Contains(r.Text, UpgradeAdvice) {
		t.Errorf("the old release gets %+v", r)
	}
	if err := dial(current, old); !errors.Is(err, ErrOldRelease) {
		t.Errorf("a call of the old release: %v", err)
	}

	if id, err := previous.Identify(t.Context(), current.Addr().String()); err != nil || id.Name != "current" {
		t.Errorf("Identify: %+v, %v", id, err)
	}
	if id, err := AskIdentity(t.Context(), previous.cfg, current.Addr().String()); err != nil || id.Name != "current" {
		t.Errorf("AskIdentity: %+v, %v", id, err)
	}

	joiner, err := NewJoiner(current.cfg, netip.AddrPort{})
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := joiner.Dial(t.Context(), old.Addr().String()); !errors.Is(err, ErrOldRelease) {
		t.Errorf("a join through the old release: %v", err)
	}
}
