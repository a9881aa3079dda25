package docs

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
)

// killTicketOwners does what the guide describes after its commands. The shell's jobs are the
// replicas.
const killTicketOwners = `
ticket() { for port in 8081 8082 8083; do curl -sf -X POST localhost:$port/acme && return; done; }

owner=$(curl -s localhost:8081/acme | cut -d' ' -f4)
kill -9 "%./tickets $owner"
ticket

kill -9 $(jobs -p) 2>/dev/null || true
wait
./tickets alpha localhost:8081 &
./tickets bravo localhost:8082 &
./tickets charlie localhost:8083 &
until kith status --node alpha >/dev/null 2>&1; do sleep 1; done
ticket

kill -9 $(jobs -p)
go test
`

// TestJournalsPage builds the guide's ticket service, runs its commands, and kills its replicas. It
// then tests the same code with further faults, in virtual time.
func TestJournalsPage(t *testing.T) {
	long.Test(t)
	need.Program(t, "curl", "curl")

	guide := pageBlocks(t, "docs/journals.md")
	end := slices.IndexFunc(guide, func(b block) bool { return strings.Contains(b.before, "## Write the function") })
	story := newStory(t, guide[:end])

	story.script = `export GOBIN="$PWD/bin" PATH="$PWD/bin:$PATH"; go install github.com/kith-go/kith/cmd/kith@latest` + "\n" +
		saveCommand("peers.json", firstBlock(t, "README.md", "json", "")) +
		saveCommand("tickets_test.go", readFile(t, "testdata/tickets_test.go.txt")) +
		story.script + killTicketOwners
	story.outputs = append(story.outputs, "ticket 3 from alpha\n", "ticket 4 from alpha\n", "PASS\n")
	story.follow(t, anyNode)
}

// anyNode masks the names of nodes.
func anyNode(text string) string {
	return regexp.MustCompile(`\b(alpha|bravo|charlie)\b`).ReplaceAllString(text, "NODE")
}
