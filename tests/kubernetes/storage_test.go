package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUpgradeKeepsVolumes(t *testing.T) {
	const lookup = `lookup "apps/v1" "StatefulSet" .Release.Namespace $name`
	const installed = "spec: {volumeClaimTemplates: [{metadata: {name: state}, spec: {resources: {requests: {storage: %s}}}}]}"

	for _, tt := range []struct{ size, values, refusal string }{
		{"4Gi", "storage: {size: 4096Mi}", ""},
		{"1Ti", "storage: {size: 1024Gi}", ""},
		{"4402341478400m", "storage: {size: 4.1Gi}", ""},
		{"4Gi", "storage: {size: 5Gi}", "storage.size is 5Gi"},
		{"4Gi", "storage: {size: 4G}", "storage.size is 4G"},
		{"4Gi", "storage: {className: fast}", `storage.className is "fast"`},
	} {
		dir := t.TempDir()
		must(t, os.CopyFS(dir, os.DirFS(chart)))
		check := filepath.Join(dir, "templates/_storage.tpl")
		text := strings.Replace(readFile(t, check), lookup, fmt.Sprintf("fromYaml %q", fmt.Sprintf(installed, tt.size)), 1)
		must(t, os.WriteFile(check, []byte(text), 0o600))

		_, err := templateOf(t, dir, "kith", tt.values)
		if (err == nil) != (tt.refusal == "") || err != nil && !strings.Contains(err.Error(), tt.refusal) {
			t.Errorf("from %s to %s: error %v, want %q", tt.size, tt.values, err, tt.refusal)
		}
	}
}
