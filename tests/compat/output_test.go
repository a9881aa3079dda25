package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
)

// TestJSONOutput runs commands with --json and compares the top-level fields of their output with
// those of each release. TestJSONFields covers nested and optional fields; this test covers which
// command prints which of them, and output that is not a struct.
func TestJSONOutput(t *testing.T) {
	long.Test(t)
	if recordsListedRelease() {
		t.Skip("TestListedCommands writes output.txt")
	}

	s := newShell(t)
	s.startSingleNode()
	s.start("lock", "held")
	s.start("join", "workers")
	s.start("serve", "echo", "cat")
	s.await("call", "echo", "text")
	poll(t, func() error { return s.checkQueued("owners", "held") })
	poll(t, func() error { return s.checkQueued("members", "workers") })

	var lines []string
	for _, command := range []string{
		"version", "keygen", "keygen --output other-key", "keygen --output other-key --rotate",
		"keygen curve client --key-file key",
		"peers show", "peers path", "peers validate", "peers explain",
		"peers add bravo --ip 127.0.0.1 --port 6001 --file other.json",
		"peers diff peers.json other.json",
		"nodes", "status", "doctor", "events", "limits", "transfer-leader alpha",
		"set motd hello", "get motd", "ls", "ls --long", "fire event", "rm motd", "clear --yes",
		"owners held", "members workers", "explain lock held", "revoke lock held",
		"call echo text", "functions", "info alpha", "ping alpha --count 1", "publish topic text",
		"backup copy", "backup --verify copy", "restore copy --dir restored --name alpha --yes",
	} {
		// Some commands report what they find with an exit code, and print JSON all the same.
		out, err := s.try("kith", append([]string{"--json"}, strings.Fields(command)...)...)
		fields := outputFields(out)
		if len(fields) == 0 {
			t.Errorf("kith %s printed no JSON: %q, %v", command, out, err)
		}
		for _, field := range fields {
			lines = append(lines, "kith "+command+": "+field)
		}
	}

	checkBaselines(t, "output.txt", joinLines(lines), missingLines)
}

// checkQueued returns an error until a command that lists holders or members prints one.
func (s *shell) checkQueued(args ...string) error {
	out, err := s.try("kith", args...)
	if err == nil && out == "" {
		return errors.New("the list is empty")
	}
	return err
}

// outputFields returns the top-level fields in a sequence of JSON values, as ".key string". Those
// of the elements of an array begin with "[]".
func outputFields(out string) []string {
	var fields []string
	for decoder := json.NewDecoder(strings.NewReader(out)); ; {
		var value any
		if decoder.Decode(&value) != nil {
			return fields
		}
		fields = append(fields, valueFields("", value)...)
	}
}

func valueFields(prefix string, value any) []string {
	var fields []string
	switch value := value.(type) {
	case []any:
		for _, element := range value {
			fields = append(fields, valueFields(prefix+"[]", element)...)
		}
	case map[string]any:
		for name, field := range value {
			if field != nil {
				fields = append(fields, prefix+"."+name+" "+valueKind(field))
			}
		}
	default:
		fields = append(fields, strings.TrimSpace(prefix+" "+valueKind(value)))
	}
	return fields
}

func valueKind(value any) string {
	switch value.(type) {
	case []any:
		return "array"
	case map[string]any:
		return "object"
	case float64:
		return "number"
	}
	return fmt.Sprintf("%T", value)
}

func TestJSONOutputFindsBreaks(t *testing.T) {
	const out = `{"key": "motd", "revision": 7} [{"name": "alpha"}]`

	testEdits(t, out, []edit{
		{"remove a field", `"key": "motd",`, "", ".key string"},
		{"change the kind", "7", `"7"`, ".revision number"},
		{"rename a field of an element", `"name"`, `"node"`, "[].name string"},
		{"add a field", "7", `7, "level": 1`, ""},
	}, func(t *testing.T, edited string) []string {
		return missingLines(t, joinLines(outputFields(out)), joinLines(outputFields(edited)))
	})
}
