package release

import (
	"strings"
	"testing"
)

const noDatabase = "echo 'govulncheck: fetching vulnerabilities: dial tcp: no such host' >&2; exit 1"

func TestVulncheck(t *testing.T) {
	for _, tt := range []struct {
		name, env, install, scan string
		code                     int
		notRun                   bool
	}{
		{name: "no finding"},
		{name: "finding", scan: `[ $2 = second ] || exit 3`, code: 1},
		{name: "broken package", scan: "echo loading packages; exit 1", code: 1},
		{name: "broken tool", install: "echo syntax error; exit 1", code: 1},
		{name: "no proxy", install: "echo dial tcp; exit 1", notRun: true},
		{name: "no database", scan: noDatabase, notRun: true},
		{name: "database required", env: "ONLINE=1", scan: noDatabase, code: 1},
		{name: "finding before an outage", scan: `[ $2 = second ] || exit 3; ` + noDatabase, code: 1, notRun: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRepository(t)
			r.fake("go", tt.install)
			r.fake("govulncheck", tt.scan)
			if output := r.run(tt.code, tt.env+" .ci/vulncheck first second"); strings.Contains(output, "NOT RUN") != tt.notRun {
				t.Errorf("output %q, want NOT RUN: %v", output, tt.notRun)
			}
		})
	}
}
