package kubernetes

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the files that are generated from the chart, or for it")

// plainManifests are generated from the chart. Their label is the default one, because they do not
// know their namespace.
var plainManifests = []struct{ path, release, values, header string }{
	{
		path:    "examples/deploy/statefulset.yaml",
		release: "kith",
		values:  "{existingSecret: kith, clusterName: kith}",
		header: `# Three agents on Kubernetes; see docs/kubernetes.md. Create the key and the token first:
#
#   kubectl create secret generic kith --from-file=key=<(kith keygen) --from-file=token=<(kith keygen)
`,
	},
	{
		path:    "examples/fleet/fleet.yaml",
		release: "fleet",
		values: `
existingSecret: fleet
clusterName: kith
observers:
  image: registry.example.com/fleet:1
  replicas: 10
  command: [fleet, -join, $(KITH_JOIN), -health, ":2034"]
`,
		header: `# Three agents as voters, and this program as observers; see docs/kubernetes.md. Create the key and
# the token first:
#
#   kubectl create secret generic fleet --from-file=key=<(kith keygen) --from-file=token=<(kith keygen)
#
# Scale the observers at any time, by hand or with an autoscaler:
#
#   kubectl scale deployment fleet-kith-observers --replicas 100
`,
	},
}

// helmsOwn matches the lines in which versions of Helm differ, or that mean nothing without it.
var helmsOwn = regexp.MustCompile(`(?m)^(# Source: .*)?\n`)

func TestGeneratedFiles(t *testing.T) {
	// A chart cannot read files outside its directory.
	checkGenerated(t, "charts/kith/files/alerts.yaml", readFile(t, root+"/docs/monitoring/alerts.yaml"))

	for _, m := range plainManifests {
		manifest, err := template(t, m.release, m.values)
		must(t, err)
		manifest = strings.TrimPrefix(helmsOwn.ReplaceAllString(manifest, ""), "---\n")
		checkGenerated(t, m.path, m.header+"#\n# \"make manifests\" generates this file from charts/kith.\n"+manifest)
	}
}

func checkGenerated(t *testing.T, path, want string) {
	t.Helper()
	if *update {
		must(t, os.WriteFile(root+"/"+path, []byte(want), 0o644))
	} else if readFile(t, root+"/"+path) != want {
		t.Errorf(`%s is out of date: run "make manifests"`, path)
	}
}
