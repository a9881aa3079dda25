package docs

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// balancerWait matches the wait of a program for its load balancer.
const balancerWait = `time\.Sleep\((\d+) \* time\.Second\)`

// findInt returns the number that the group of a pattern matches first.
func findInt(t *testing.T, text, pattern string) int {
	t.Helper()
	n, err := strconv.Atoi(substitute(t, text, `(?s:^.*?)`+pattern+`(?s:.*)`, "$1"))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TestStopTimeouts checks that the units and manifests give their processes more time to stop than
// docs/operations.md says they need.
func TestStopTimeouts(t *testing.T) {
	page := readFile(t, root+"/docs/operations.md")
	setting := regexp.MustCompile(`(?:TimeoutStopSec=|terminationGracePeriodSeconds: )(\d+)`)

	for file, row := range map[string]string{
		"examples/deploy/kith.service":     `an agent, .*`,
		"examples/deploy/statefulset.yaml": `an agent, .*`,
		"docs/deploy.md":                   `a program that also runs shards .*`,
		"examples/fleet/fleet.yaml":        `a program \|.*`,
	} {
		needed := regexp.MustCompile(`(?m)^\| ` + row + `\| (\d+) s \|$`).FindStringSubmatch(page)
		text := readFile(t, root+"/"+file)
		if _, observers, ok := strings.Cut(text, "kind: Deployment"); ok {
			text, _, _ = strings.Cut(observers, "\n---\n") // its agents are those of statefulset.yaml
		}
		settings := setting.FindAllStringSubmatch(text, -1)
		if needed == nil || settings == nil {
			t.Fatalf("%s: the page has the time %q, and the file %q", file, needed, settings)
		}

		want, _ := strconv.Atoi(needed[1])
		if file == "docs/deploy.md" {
			want += findInt(t, text, balancerWait) + findInt(t, readFile(t, root+"/docs/forwarding.md"), `draining, .* (\d+)\*time.Second`)
		}
		for _, m := range settings {
			if got, _ := strconv.Atoi(m[1]); got <= want {
				t.Errorf("%s has %s, but a stop can take %d s", file, m[0], want)
			}
		}
	}
}
