package rules

import (
	"slices"
	"strings"
	"testing"
)

// layers lists the folders of each layer, from the top. A package belongs to the longest folder
// that contains it, and imports nothing from a layer above its own. ARCHITECTURE.md shows the same.
var layers = []struct{ name, folders string }{
	{"programs", "cmd examples tests kithtest internal/testutil/messagenet"},
	{"servers", "httpapi metrics forward ratelimit live replica internal/scrape"},
	{"kith", "."},
	{"node", "internal/node"},
	{"features", "shard cron jobs service gateway client internal/api internal/testutil/replicatest"},
	{"primitives", "kv lock group transport membership peers"},
	{"raft", "internal/raft"},
	{"net", "internal/net"},
	{"base", "internal/base internal/mutation internal/rules internal/testutil kithtype clusterkey"},
}

// layerOf returns the index of the layer of a directory, -1 if it has none.
func layerOf(dir string) int {
	layer, longest := -1, 0
	for i, l := range layers {
		for folder := range strings.FieldsSeq(l.folders) {
			if within(dir, folder) && len(folder) > longest {
				layer, longest = i, len(folder)
			}
		}
	}
	return layer
}

func within(dir, folder string) bool { return strings.HasPrefix(dir+"/", folder+"/") }

func TestImportsFollowLayers(t *testing.T) {
	for _, p := range packages(t) {
		name, _ := directory(p.ImportPath)
		own := layerOf(name)
		if own < 0 {
			t.Errorf("the folder of %s is in no layer", name)
			continue
		}

		for _, imported := range p.Imports {
			if other, ours := directory(imported); ours && layerOf(other) < own {
				t.Errorf("%s imports %s, which is above the layer %q", name, other, layers[own].name)
			}
		}
	}
}

// TestServersKnowNoRaft: what they need beyond the API of a node is in internal/node/backend.
func TestServersKnowNoRaft(t *testing.T) {
	for _, p := range packages(t) {
		if name, _ := directory(p.ImportPath); layerOf(name) != layerOf("httpapi") {
			continue
		}
		for _, imported := range p.Imports {
			if within(imported, module+"/internal/raft") {
				t.Errorf("%s imports %s", p.ImportPath, imported)
			}
		}
	}
}

// TestPlacementOnlyDecides: probes and writes belong to internal/node/roster/listing.
func TestPlacementOnlyDecides(t *testing.T) {
	allowed := []string{"fmt", "net/netip", "slices", "time", module + "/peers", module + "/internal/node/peerlist"}
	for _, p := range packages(t) {
		for _, imported := range p.Imports {
			if p.ImportPath == module+"/internal/node/placement" && !slices.Contains(allowed, imported) {
				t.Errorf("%s imports %s", p.ImportPath, imported)
			}
		}
	}
}
