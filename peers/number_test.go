package peers

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

func listWithNumbers(pid, port, controlPort string) []byte {
	const format = `{"replicas": [{"pid": %s, "name": "7", "description": "8.0", "hostname": "h", "port": %s, "control_port": %s}]}`
	return fmt.Appendf(nil, format, pid, port, controlPort)
}

func TestNotationOfNumbersIsNoEdit(t *testing.T) {
	plain, err := decodePeers(listWithNumbers("4294967295", "6000", "65535"), "")
	must(t, err)

	for _, notation := range []string{`"%s"`, `%s.0`, `%s.000`, `"%s.0"`} {
		as := func(digits string) string { return fmt.Sprintf(notation, digits) }
		list, err := LoadFrom(inDir(t, string(listWithNumbers(as("4294967295"), as("6000"), as("65535")))))
		must(t, err)
		must(t, list.Validate())

		if diff := plain.Diff(list); !diff.Empty() || !plain.same(list) {
			t.Errorf("%s is an edit: %v", notation, diff)
		}
		// Earlier releases read only plain numbers.
		if got := encoded(t, list); !bytes.Equal(got, encoded(t, plain)) {
			t.Errorf("%s is written as %s", notation, got)
		}
	}
}

func TestOtherValuesAreNoNumbers(t *testing.T) {
	for _, value := range []string{
		`""`, `"http"`, `"null"`, `"010"`, `"0x10"`, `"+1"`, `"-1"`, `-1.0`, `1.5`, `"1.5"`, `"1."`, `"1,000"`, `"1 "`,
		`"1\n"`, `"\"1\""`, `"4294967296"`, `4294967296.0`, `1.0000000000000000001`, `true`, `["1"]`,
	} {
		for field, text := range map[string][]byte{
			"pid":          listWithNumbers(value, "6000", "7000"),
			"port":         listWithNumbers("1", value, "7000"),
			"control_port": listWithNumbers("1", "6000", value),
		} {
			if _, err := decodePeers(text, ""); !strings.Contains(errorText(err), " "+field+": expected a number") {
				t.Errorf("%s %s: %v", field, value, err)
			}
		}
	}

	_, err := decodePeers(listWithNumbers("1", `"70000"`, "7000"), "")
	if !strings.HasSuffix(errorText(err), "from 1 to 65535") {
		t.Errorf("a port that is too large gets a hint about its notation: %v", err)
	}
}
