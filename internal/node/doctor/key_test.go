package doctor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/clusterkey"
)

func TestKeyWarnings(t *testing.T) {
	start := clusterkey.New()
	one, _ := start.Rotate()
	two, _ := one.Rotate()
	three, _ := two.Rotate()

	check := func(name string, got []string, want string) {
		t.Helper()
		if text := strings.Join(got, "\n"); !strings.Contains(text, want) || (text == "") != (want == "") {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
	check("no key", KeyRotation(clusterkey.Key{}), "")
	check("step 1", KeyRotation(one), "after step 1 of 3")
	check("step 2", KeyRotation(two), "after step 2 of 3")
	check("step 3", KeyRotation(three), "")

	for name, tt := range map[string]struct {
		inUse      clusterkey.Key
		file, want string
	}{
		"the same":       {start, "# ours\r\n" + start.Text(), ""},
		"none":           {clusterkey.Key{}, "", ""},
		"gone":           {start, "", "is gone"},
		"appeared":       {clusterkey.Key{}, start.Text(), "has appeared"},
		"damaged":        {start, "kith1-x", "cannot start again"},
		"another key":    {start, clusterkey.New().Text(), "refuse this one"},
		"the first step": {start, one.Text(), "restart the node to apply it"},
		"the last step":  {two, three.Text(), "restart the node to apply it"},
		"two steps":      {start, two.Text(), "refuse this one"},
	} {
		path := filepath.Join(t.TempDir(), "key")
		if tt.file != "" {
			if err := os.WriteFile(path, []byte(tt.file), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		check(name, KeyFile(path, tt.inUse), tt.want)
	}
}
