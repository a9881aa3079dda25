package release

import (
	"strings"
	"testing"
)

const (
	// offline is a govulncheck that cannot reach the online database, and continues with the copy.
	offline = `[ "$1 $2" = "-db file:///copy/data/osv" ] || { echo 'govulncheck: fetching vulnerabilities: dial tcp' >&2; exit 1; }; `
	// withCopy is a go command that can download that copy.
	withCopy = `[ $1 != mod ] || printf '"Version": "v0.0.0-20261105234957-e22db6528018",\n"Dir": "/copy",\n'`
	noCopy   = `[ $1 != mod ] || { echo dial tcp; exit 1; }`
)

func TestVulncheck(t *testing.T) {
	finds := func(argument string) string { return `case "$*" in *` + argument + `*) exit 3; esac; ` }

	for _, tt := range []struct {
		name, env, goCommand, scan string
		code                       int
		want                       string
	}{
		{name: "no finding"},
		{name: "finding", scan: finds("first"), code: 1},
		{name: "finding in the command", scan: finds("binary"), code: 1},
		{name: "broken package", scan: "echo loading packages; exit 1", code: 1},
		{name: "broken tool", goCommand: "echo syntax error; exit 1", code: 1},
		{name: "no proxy", goCommand: "echo dial tcp; exit 1", want: "NOT RUN"},
		{name: "copy", goCommand: withCopy, scan: offline, want: "copy of 2026-11-05"},
		{name: "finding in the copy", goCommand: withCopy, scan: offline + finds("first"), code: 1},
		{name: "no copy", goCommand: noCopy, scan: offline, want: "NOT RUN"},
		{name: "database required", env: "ONLINE=1", goCommand: withCopy, scan: offline, code: 1},
		{name: "finding before an outage", goCommand: noCopy, scan: finds("first") + offline, code: 1, want: "NOT RUN"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRepository(t)
			r.fake("go", tt.goCommand)
			r.fake("govulncheck", tt.scan)

			output := r.run(tt.code, tt.env+" .ci/vulncheck first second", tt.want)
			if tt.want != "NOT RUN" && strings.Contains(output, "NOT RUN") {
				t.Errorf("the check has not run: %s", output)
			}
		})
	}
}
