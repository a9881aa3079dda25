package statedir

import (
	"path/filepath"
	"testing"

	"github.com/kith-go/kith/internal/testutil/profile"
)

// TestParent: systemd's directory comes first, then the user's.
func TestParent(t *testing.T) {
	home := t.TempDir()
	profile.Set(t, home)
	for _, tc := range []struct {
		systemd, xdg string
		euid         int
		want         string
	}{
		{"/run/state", "/xdg", 0, "/run/state"},
		{"/run/state", "", 1000, "/run/state"},
		{"/var/lib/shop" + string(filepath.ListSeparator) + "/var/lib/shop/uploads", "", 1000, "/var/lib/shop"},
		{"", "/xdg", 0, "/var/lib/kith"},
		{"", "/xdg", 1000, filepath.FromSlash("/xdg/kith")},
		{"", "", 1000, filepath.Join(home, ".local/state/kith")},
	} {
		t.Setenv("STATE_DIRECTORY", tc.systemd)
		t.Setenv("XDG_STATE_HOME", tc.xdg)
		if got, err := Parent(tc.euid); err != nil || got != tc.want {
			t.Errorf("%+v: got %q, %v", tc, got, err)
		}
	}
	profile.Set(t, "")
	if got, err := Parent(1000); err == nil {
		t.Errorf("without a home: %q", got)
	}
}
