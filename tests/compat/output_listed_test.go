package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
)

// listedScript has command lines of listedRelease. They run in order, with an agent named alpha.
const listedScript = `
kith --version
kith version
kith version --json
kith help nosuch
kith completion nosuch
kith completion bash -no-descriptions >/dev/null
kith agent --http 2033

kith keygen --json
kith -o other-key keygen --json
kith keygen -key-file key curve client --json
kith keygen curve client --key-file key --json --output client.env

kith peers path --json
kith peers show --json
kith peers validate --json
kith -f other.json -ip 127.0.0.1 -port 6001 peers add bravo --json
kith peers add charlie --ip 127.0.0.1 --port 6002 --file other.json
kith peers rm charlie --file other.json --json
kith peers diff peers.json other.json --json
echo junk >broken.json; kith peers validate broken.json --json
kith peers sync --url $URL --output broken.json
kith peers sync --url $URL --output broken.json --force --json

kith nodes --json
first kith nodes --watch --json
kith status --json

kith set motd hello
kith set motd hello --ttl 1h --json
kith set motd hello --if-absent
kith set "$(printf 'a\tb')" value
kith get motd
kith get motd --json
kith get nosuch
kith ls mo
kith ls --json
kith ls mo --long --json
kith fire event --json
kith watch motd --rev 1 --json
kith watch event --timeout 50
first kith watch --prefix mo --json
kith sync motd --once --exec 'echo $KITH_SYNC_KEY $KITH_SYNC_REVISION'
echo '{"if": [{"key": "motd", "exists": true}], "then": [{"put": "k", "value": "v"}, {"get": "motd"}]}' | kith txn
echo '{"then": [{"delete_prefix": ""}]}' | kith txn
kith rm motd --json
kith clear --prefix "" --yes
kith clear --yes --json

kith lock --name me held sh -c 'echo $KITH_LOCK $KITH_NAME $KITH_TOKEN ${KITH_CLIENT_ID:+id}'
kith lock held kith owners held
kith lock held kith lock --try held true
kith lock held kith explain lock held --json
kith lock revoked sleep 600 & until [ "$(kith owners revoked)" ]; do sleep 0.05; done; kith break lock revoked --json; wait $!
kith lock --ttl 2h NAME true
kith break lock free
kith run db -count 3 -name me -exec 'echo $KITH_GROUP $KITH_RANK $KITH_LEADER $KITH_LEADER_TOKEN'
kith run db kith members db --json
kith run db --data text kith explain group db --json
first kith join db --json

kith call alpha kith.ping text
kith call alpha kith.ping text --json --header a=1 --header a=2
echo text | kith call alpha kith.ping
echo text | kith call alpha kith.ping --json
echo text | kith call alpha kith.ping --one-way
kith call alpha nosuch
kith call zulu kith.ping
kith info alpha --json
kith ping alpha --count 1 --timeout 1m --json
kith publish topic text --json
first kith subscribe topic --json

kith demo --json
`

// firstFunction defines "first COMMAND…", which prints the first line of a command and ends it.
const firstFunction = `first() {
	rm -f first.out
	"$@" >first.out &
	until [ -s first.out ]; do sleep 0.05; done
	kill $!; wait $!; code=$?
	head -n 1 first.out
	return $code
}
`

// TestListedCommands checks that docs/reference/older-upgrades.md lists exactly the commands and flags of
// listedRelease that are gone, and the lines of listedScript whose result has changed.
func TestListedCommands(t *testing.T) {
	long.Test(t)
	if *record != "" {
		if !recordsListedRelease() {
			t.Skip("TestJSONOutput writes output.txt")
		}
		writeFile(t, filepath.Join(*record, "output.txt"), runListedScript(t))
		return
	}

	s := newShell(t)
	broken := s.commandBreaks(t, listedBaseline(t, "commands.txt"), joinLines(s.listCommands("kith")))

	for _, missing := range missingLines(t, listedBaseline(t, "output.txt"), runListedScript(t)) {
		t.Logf("no longer true: %s", missing)
		line, _, _ := strings.Cut(missing, resultSeparator)
		broken = append(broken, line)
	}

	checkListed(t, "Commands", broken)
}

// recordsListedRelease reports whether -record names the directory of listedRelease.
func recordsListedRelease() bool { return filepath.Base(*record) == listedRelease }

// resultSeparator stands between a command line and one fact about its result.
const resultSeparator = " => "

// runListedScript returns the exit code and the output of each line of listedScript.
func runListedScript(t *testing.T) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"replicas": [{"pid": 1, "name": "x", "ip_address": "127.0.0.1", "port": 6000}]}`)
	}))
	defer server.Close()

	// The release has no unix socket.
	s := newShell(t)
	api := ports.Addr(t)
	if err := os.WriteFile(filepath.Join(s.dir, "token"), []byte("token-of-this-test\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	s.kith("keygen", "--output", "key")
	s.addPeer("alpha")
	s.start("agent", "--peers", "peers.json", "--dir", "alpha", "--founders", "alpha",
		"--http", api, "--http-token-file", "token")
	s.await("set", "ready", "yes", "--api", api, "--token-file", "token")
	s.await("status", "--api", api, "--token-file", "token")

	var results []string
	for _, line := range splitLines(listedScript) {
		out, code := s.runLine(line, "KITH_API="+api, "KITH_TOKEN_FILE=token", "URL="+server.URL)
		for _, fact := range append(outputFacts(out), fmt.Sprint("exit ", code)) {
			results = append(results, line+resultSeparator+fact)
		}
	}
	return joinLines(results)
}

// runLine runs a line in the shell, and returns its standard output and exit code.
func (s *shell) runLine(line string, env ...string) (out string, code int) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()

	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", firstFunction+line)
	cmd.Dir = s.dir
	cmd.Env = append(s.command(ctx, "kith").Env, env...)

	text, err := cmd.Output()
	if cmd.ProcessState == nil || ctx.Err() != nil {
		s.t.Fatalf("%s: %v", line, err)
	}
	return string(text), cmd.ProcessState.ExitCode()
}

var digits = regexp.MustCompile(`\d+`)

// outputFacts returns the fields of JSON at all depths, or other text with N for each number.
func outputFacts(out string) []string {
	var value any
	if !strings.ContainsAny(out, "{[") || json.Unmarshal([]byte(out), &value) != nil {
		return []string{fmt.Sprintf("prints %q", digits.ReplaceAllString(out, "N"))}
	}
	return nestedFields("", value)
}

func nestedFields(path string, value any) []string {
	var fields []string
	switch value := value.(type) {
	case nil:
		return nil
	case []any:
		for _, element := range value {
			fields = append(fields, nestedFields(path+"[]", element)...)
		}
	case map[string]any:
		for name, field := range value {
			fields = append(fields, nestedFields(path+"."+name, field)...)
		}
	}
	return append(fields, strings.TrimSpace(path+" "+valueKind(value)))
}

func TestListedCommandsFindsBreaks(t *testing.T) {
	const out = `{"places": [{"name": "alpha", "token": 7}]}`

	testEdits(t, out, []edit{
		{"rename a field", "places", "slots", ".places array"},
		{"remove a nested field", `"name": "alpha",`, "", ".places[].name string"},
		{"change a nested kind", "7", `"7"`, ".places[].token number"},
		{"print a notice, too", `{"places"`, "deprecated\n" + `{"places"`, ".places array"},
		{"add a field", "7", `7, "level": 1`, ""},
	}, func(t *testing.T, edited string) []string {
		return missingLines(t, joinLines(outputFacts(out)), joinLines(outputFacts(edited)))
	})
}
